//! Stores of bytes whose updates are durable when they return.

use std::path::Path;

use anyhow::{Context, Result};
use persy::ByteVec;
use redb::{ReadableDatabase, ReadableTable};
use serde_json::Value;
use surrealkv::LSMIterator;

/// The new value of each key, or `None` for a deletion.
pub type Changes<'a> = Vec<(&'a str, Option<Vec<u8>>)>;
type Visitor<'a> = &'a mut dyn FnMut(&[u8], &[u8]);

pub trait Store {
    fn get(&self, key: &str) -> Result<Option<Vec<u8>>>;
    fn write(&self, changes: Changes) -> Result<()>;
    fn scan(&self, visit: Visitor) -> Result<()>;
    fn act(&mut self, _name: &str) -> Result<()> {
        Ok(())
    }
    fn close(self: Box<Self>) -> Result<()> {
        Ok(())
    }
}

pub struct Kind {
    pub name: &'static str,
    pub open: fn(directory: &Path, settings: &Value) -> Result<Box<dyn Store>>,
    pub actions: &'static [&'static str],
}

pub static KINDS: [Kind; 7] = [
    Kind { name: "canopydb", open: open_canopy, actions: &["checkpoint", "compact"] },
    Kind { name: "fjall", open: open_fjall, actions: &[] },
    Kind { name: "jammdb", open: open_jamm, actions: &[] },
    Kind { name: "persy", open: open_persy, actions: &[] },
    Kind { name: "redb", open: open_redb, actions: &["compact"] },
    Kind { name: "sled", open: open_sled, actions: &[] },
    Kind { name: "surrealkv", open: open_surreal, actions: &["compact"] },
];

const NAME: &str = "store";

fn size(settings: &Value, name: &str) -> Result<usize> {
    Ok(settings[name].as_u64().with_context(|| format!("{name} is not a size"))?.try_into()?)
}

fn open_canopy(directory: &Path, settings: &Value) -> Result<Box<dyn Store>> {
    let mut options = canopydb::DbOptions::default();
    options.default_commit_sync = true;
    options.checkpoint_target_size = size(settings, "checkpoint_bytes")?;
    let db = canopydb::Database::with_options(canopydb::EnvOptions::new(directory), options)?;
    if db.begin_read()?.get_tree(NAME.as_bytes())?.is_none() {
        db.write(vec![])?;
    }
    Ok(Box::new(db))
}

impl Store for canopydb::Database {
    fn get(&self, key: &str) -> Result<Option<Vec<u8>>> {
        let tx = self.begin_read()?;
        let tree = tx.get_tree(NAME.as_bytes())?.context("no tree")?;
        Ok(tree.get(key.as_bytes())?.map(|value| value.to_vec()))
    }

    fn write(&self, changes: Changes) -> Result<()> {
        let tx = self.begin_write()?;
        let mut tree = tx.get_or_create_tree(NAME.as_bytes())?;
        for (key, value) in changes {
            match value {
                Some(value) => tree.insert(key.as_bytes(), &value)?,
                None => drop(tree.delete(key.as_bytes())?),
            }
        }
        drop(tree);
        Ok(tx.commit().map(drop)?)
    }

    fn scan(&self, visit: Visitor) -> Result<()> {
        let tx = self.begin_read()?;
        let tree = tx.get_tree(NAME.as_bytes())?.context("no tree")?;
        for item in tree.iter()? {
            let (key, value) = item?;
            visit(&key, &value);
        }
        Ok(())
    }

    fn act(&mut self, name: &str) -> Result<()> {
        Ok(if name == "compact" { self.compact() } else { self.checkpoint() }?)
    }
}

struct Fjall(fjall::Keyspace, fjall::Database);

fn open_fjall(directory: &Path, settings: &Value) -> Result<Box<dyn Store>> {
    let db = fjall::Database::builder(directory).open()?;
    let options = fjall::KeyspaceCreateOptions::default()
        .max_memtable_size(size(settings, "memtable_bytes")? as u64)
        .with_kv_separation((settings["blob_files"] == true).then(Default::default));
    Ok(Box::new(Fjall(db.keyspace(NAME, || options)?, db)))
}

impl Store for Fjall {
    fn get(&self, key: &str) -> Result<Option<Vec<u8>>> {
        Ok(self.0.get(key)?.map(|value| value.to_vec()))
    }

    fn write(&self, changes: Changes) -> Result<()> {
        let mut batch = self.1.batch().durability(Some(fjall::PersistMode::SyncAll));
        for (key, value) in changes {
            match value {
                Some(value) => batch.insert(&self.0, key, value),
                None => batch.remove(&self.0, key),
            }
        }
        Ok(batch.commit()?)
    }

    fn scan(&self, visit: Visitor) -> Result<()> {
        for item in self.0.iter() {
            let (key, value) = item.into_inner()?;
            visit(&key, &value);
        }
        Ok(())
    }
}

fn open_jamm(directory: &Path, _: &Value) -> Result<Box<dyn Store>> {
    let db = jammdb::DB::open(directory.join("store.db"))?;
    if db.tx(false)?.get_bucket(NAME).is_err() {
        db.write(vec![])?;
    }
    Ok(Box::new(db))
}

impl Store for jammdb::DB {
    fn get(&self, key: &str) -> Result<Option<Vec<u8>>> {
        Ok(self.tx(false)?.get_bucket(NAME)?.get_kv(key).map(|pair| pair.value().to_vec()))
    }

    fn write(&self, changes: Changes) -> Result<()> {
        let tx = self.tx(true)?;
        let bucket = tx.get_or_create_bucket(NAME)?;
        for (key, value) in changes {
            match value {
                Some(value) => drop(bucket.put(key.to_owned(), value)?),
                None if bucket.get(key).is_some() => drop(bucket.delete(key)?),
                None => {}
            }
        }
        Ok(tx.commit()?)
    }

    fn scan(&self, visit: Visitor) -> Result<()> {
        self.tx(false)?.get_bucket(NAME)?.kv_pairs().for_each(|pair| visit(pair.key(), pair.value()));
        Ok(())
    }
}

fn open_persy(directory: &Path, _: &Value) -> Result<Box<dyn Store>> {
    let db = persy::Persy::open_or_create_with(directory.join("store.db"), persy::Config::new(), |_| Ok(()))?;
    if !db.exists_index(NAME)? {
        let mut tx = db.begin()?;
        tx.create_index::<String, ByteVec>(NAME, persy::ValueMode::Replace)?;
        tx.prepare()?.commit()?;
    }
    Ok(Box::new(db))
}

impl Store for persy::Persy {
    fn get(&self, key: &str) -> Result<Option<Vec<u8>>> {
        Ok(self.one::<String, ByteVec>(NAME, &key.into())?.map(|value| value.to_vec()))
    }

    fn write(&self, changes: Changes) -> Result<()> {
        let mut tx = self.begin()?;
        for (key, value) in changes {
            match value {
                Some(value) => tx.put::<String, ByteVec>(NAME, key.into(), value.into())?,
                None => tx.remove::<String, ByteVec>(NAME, key.into(), None)?,
            }
        }
        Ok(tx.prepare()?.commit()?)
    }

    fn scan(&self, visit: Visitor) -> Result<()> {
        for (key, values) in self.range::<String, ByteVec, _>(NAME, ..)? {
            values.for_each(|value| visit(key.as_bytes(), &value));
        }
        Ok(())
    }
}

struct Redb {
    db: redb::Database,
    quick_repair: bool,
}

const TABLE: redb::TableDefinition<&str, &[u8]> = redb::TableDefinition::new(NAME);

fn open_redb(directory: &Path, settings: &Value) -> Result<Box<dyn Store>> {
    let db = redb::Database::create(directory.join("store.db"))?;
    let store = Redb { db, quick_repair: settings["quick_repair"] == true };
    if store.db.begin_read()?.open_table(TABLE).is_err() {
        store.write(vec![])?;
    }
    Ok(Box::new(store))
}

impl Store for Redb {
    fn get(&self, key: &str) -> Result<Option<Vec<u8>>> {
        let table = self.db.begin_read()?.open_table(TABLE)?;
        Ok(table.get(key)?.map(|value| value.value().to_vec()))
    }

    fn write(&self, changes: Changes) -> Result<()> {
        let mut tx = self.db.begin_write()?;
        tx.set_quick_repair(self.quick_repair);
        let mut table = tx.open_table(TABLE)?;
        for (key, value) in changes {
            match value {
                Some(value) => table.insert(key, value.as_slice())?,
                None => table.remove(key)?,
            };
        }
        drop(table);
        Ok(tx.commit()?)
    }

    fn scan(&self, visit: Visitor) -> Result<()> {
        let table = self.db.begin_read()?.open_table(TABLE)?;
        for item in table.iter()? {
            let (key, value) = item?;
            visit(key.value().as_bytes(), value.value());
        }
        Ok(())
    }

    fn act(&mut self, _: &str) -> Result<()> {
        Ok(self.db.compact(Default::default()).map(drop)?)
    }

    fn close(self: Box<Self>) -> Result<()> {
        Ok(self.db.close()?)
    }
}

struct Sled(sled::Db);

fn open_sled(directory: &Path, _: &Value) -> Result<Box<dyn Store>> {
    Ok(Box::new(Sled(sled::open(directory)?)))
}

impl Store for Sled {
    fn get(&self, key: &str) -> Result<Option<Vec<u8>>> {
        Ok(self.0.get(key)?.map(|value| value.to_vec()))
    }

    fn write(&self, changes: Changes) -> Result<()> {
        let mut batch = sled::Batch::default();
        for (key, value) in changes {
            match value {
                Some(value) => batch.insert(key, value),
                None => batch.remove(key),
            }
        }
        self.0.apply_batch(batch)?;
        Ok(self.0.flush().map(drop)?)
    }

    fn scan(&self, visit: Visitor) -> Result<()> {
        for item in self.0.iter() {
            let (key, value) = item?;
            visit(&key, &value);
        }
        Ok(())
    }
}

struct Surreal(surrealkv::Tree, tokio::runtime::Runtime);

fn open_surreal(directory: &Path, settings: &Value) -> Result<Box<dyn Store>> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let builder = surrealkv::TreeBuilder::new()
        .with_path(directory.into())
        .with_max_memtable_size(size(settings, "memtable_bytes")?)
        .with_enable_vlog(settings["value_log"] == true)
        .with_vlog_max_file_size(1 << 20);
    Ok(Box::new(Surreal(runtime.block_on(async { builder.build() })?, runtime)))
}

impl Store for Surreal {
    fn get(&self, key: &str) -> Result<Option<Vec<u8>>> {
        Ok(self.0.begin()?.get(key.as_bytes())?.map(|value| value.to_vec()))
    }

    fn write(&self, changes: Changes) -> Result<()> {
        let mut tx = self.0.begin()?;
        tx.set_durability(surrealkv::Durability::Immediate);
        for (key, value) in changes {
            match value {
                Some(value) => tx.set(key.as_bytes(), value.as_slice())?,
                None => tx.delete(key.as_bytes())?,
            }
        }
        Ok(self.1.block_on(tx.commit())?)
    }

    fn scan(&self, visit: Visitor) -> Result<()> {
        let tx = self.0.begin()?;
        let mut items = tx.iter()?;
        items.seek_first()?;
        while items.valid() {
            visit(items.key().user_key(), &items.value()?);
            items.next()?;
        }
        Ok(())
    }

    fn act(&mut self, _: &str) -> Result<()> {
        let _context = self.1.enter();
        Ok(self.0.compact_range(None, None, &Default::default())?)
    }

    fn close(self: Box<Self>) -> Result<()> {
        Ok(self.1.block_on(self.0.close())?)
    }
}
