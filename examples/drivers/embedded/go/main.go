// A driver for the embedded stores in stores.go. Its argument names the store.
package main

import (
	"encoding/json"
	"log"
	"maps"
	"os"
	"runtime/debug"
	"slices"
)

// A store holds the JSON text of each value. All its updates are durable when they return.
type store interface {
	get(key []byte) ([]byte, error) // Returns nil for an absent key.
	write(changes map[string][]byte) error
	scan(visit func(key, value []byte)) error
	act(name string) error
	Close() error
}

type settings map[string]any

func (s settings) number(name string) int { return int(s[name].(float64)) }

type kind struct {
	module  string
	open    func(directory string, s settings) (store, error)
	actions []string
}

type request struct {
	ID                       int
	Op, Key, Name, Directory string
	Value                    json.RawMessage
	Changes                  map[string]json.RawMessage
	Settings                 settings
}

// decode passes damaged content on as a string, which the checker reports.
func decode(data []byte) any {
	if data != nil && !json.Valid(data) {
		return "not JSON: " + string(data)
	}
	return json.RawMessage(slices.Clone(data))
}

func (k kind) declare() any {
	info, _ := debug.ReadBuildInfo()
	at := slices.IndexFunc(info.Deps, func(m *debug.Module) bool { return m.Path == k.module })
	capabilities := []string{"key-value", "actions", "close"}
	if !slices.Contains(unbatched, k.module) {
		capabilities = append(capabilities, "batches")
	}
	return map[string]any{
		"protocol": 1, "capabilities": capabilities,
		"actions": append(k.actions, "reopen"), "library": k.module, "version": info.Deps[at].Version,
	}
}

func main() {
	if len(os.Args) != 2 || kinds[os.Args[1]].open == nil {
		log.Fatalf("expected one of %v as the argument", slices.Sorted(maps.Keys(kinds)))
	}
	kind := kinds[os.Args[1]]
	var db store
	var opened request
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var r request
		if input.Decode(&r) != nil {
			return
		}
		var err error
		response := map[string]any{"id": r.ID, "type": "ok"}
		switch r.Op {
		case "hello":
			response["value"] = kind.declare()
		case "open":
			opened = r
			db, err = kind.open(r.Directory, r.Settings)
		case "close":
			err = db.Close()
		case "get":
			var data []byte
			data, err = db.get([]byte(r.Key))
			response["value"] = decode(data)
		case "put", "delete":
			err = db.write(map[string][]byte{r.Key: r.Value})
		case "write_batch":
			changes := map[string][]byte{}
			for key, value := range r.Changes {
				if changes[key] = value; string(value) == "null" {
					changes[key] = nil
				}
			}
			err = db.write(changes)
		case "scan":
			all := map[string]any{}
			err = db.scan(func(key, value []byte) { all[string(key)] = decode(value) })
			response["value"] = all
		case "action":
			if r.Name != "reopen" {
				err = db.act(r.Name)
				break
			}
			err = db.Close()
			var failure error
			if db, failure = kind.open(opened.Directory, opened.Settings); failure != nil {
				log.Fatalf("the store does not open again: %v", failure)
			}
		default:
			response["type"], response["code"] = "fail", "unsupported"
		}
		if err != nil {
			response["type"], response["error"] = "info", err.Error()
		}
		output.Encode(response)
	}
}
