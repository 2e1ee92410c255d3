//! A driver for the embedded stores in stores.rs. Its argument names the store.

mod stores;

use anyhow::{Context, Result};
use serde_json::{Map, Value, json};
use stores::{Changes, KINDS, Kind, Store};

struct Driver {
    kind: &'static Kind,
    store: Option<Box<dyn Store>>,
    opened: Value,
}

/// Passes damaged content on as a string, which the checker reports.
fn decode(data: &[u8]) -> Value {
    serde_json::from_slice(data).unwrap_or_else(|_| json!(format!("not JSON: {}", data.escape_ascii())))
}

fn encode<'a>(changes: impl IntoIterator<Item = (&'a str, &'a Value)>) -> Changes<'a> {
    changes.into_iter().map(|(key, value)| (key, (!value.is_null()).then(|| value.to_string().into()))).collect()
}

impl Driver {
    fn declare(&self) -> Value {
        let Kind { name, actions, .. } = self.kind;
        let pin = format!("{name} = \"=");
        let version = include_str!("../Cargo.toml").lines().find_map(|line| line.strip_prefix(&pin)?.strip_suffix('"'));
        json!({
            "protocol": 1, "capabilities": ["key-value", "batches", "actions", "close"],
            "actions": ([&["reopen"], *actions].concat()), "library": name, "version": version,
        })
    }

    fn store(&mut self) -> Result<&mut Box<dyn Store>> {
        self.store.as_mut().context("the store is closed")
    }

    fn open(&mut self) -> Result<()> {
        let directory = self.opened["directory"].as_str().context("no directory")?;
        self.store = Some((self.kind.open)(directory.as_ref(), &self.opened["settings"])?);
        Ok(())
    }

    fn close(&mut self) -> Result<()> {
        self.store.take().map_or(Ok(()), |store| store.close())
    }

    /// Returns the fields of the response.
    fn handle(&mut self, request: &Value) -> Result<Value> {
        let text = |field: &str| request[field].as_str().unwrap_or_default();
        let mut value = Value::Null;
        match text("op") {
            "hello" => value = self.declare(),
            "open" => {
                self.opened = request.clone();
                self.open()?
            }
            "close" => self.close()?,
            "get" => value = self.store()?.get(text("key"))?.map_or(Value::Null, |data| decode(&data)),
            "put" | "delete" => self.store()?.write(encode([(text("key"), &request["value"])]))?,
            "write_batch" => {
                let changes = request["changes"].as_object().context("no changes")?;
                self.store()?.write(encode(changes.iter().map(|(key, value)| (key.as_str(), value))))?
            }
            "scan" => {
                let mut all = Map::new();
                self.store()?.scan(&mut |key, data| drop(all.insert(key.escape_ascii().to_string(), decode(data))))?;
                value = all.into()
            }
            "action" if text("name") == "reopen" => {
                let closed = self.close();
                self.open().expect("the store does not open again");
                closed?
            }
            "action" => self.store()?.act(text("name"))?,
            _ => return Ok(json!({"type": "fail", "code": "unsupported"})),
        }
        Ok(json!({"type": "ok", "value": value}))
    }
}

fn main() -> Result<()> {
    let name = std::env::args().nth(1).unwrap_or_default();
    let kind = KINDS.iter().find(|kind| kind.name == name);
    let kind =
        kind.with_context(|| format!("expected one of {:?} as the argument", KINDS.each_ref().map(|kind| kind.name)))?;
    let mut driver = Driver { kind, store: None, opened: Value::Null };
    for line in std::io::stdin().lines() {
        let request: Value = serde_json::from_str(&line?)?;
        let mut response =
            driver.handle(&request).unwrap_or_else(|error| json!({"type": "info", "error": format!("{error:#}")}));
        response["id"] = request["id"].clone();
        println!("{response}");
    }
    Ok(())
}
