package main

import (
	"context"
	"errors"
	"slices"

	"github.com/akrylysov/pogreb"
	"github.com/cockroachdb/pebble/v2"
	"github.com/dgraph-io/badger/v4"
	"github.com/syndtr/goleveldb/leveldb"
	"github.com/syndtr/goleveldb/leveldb/opt"
	"github.com/syndtr/goleveldb/leveldb/util"
	"github.com/tidwall/buntdb"
	"go.etcd.io/bbolt"
)

var kinds = map[string]kind{
	"bbolt":     {"go.etcd.io/bbolt", openBolt, nil},
	"pebble":    {"github.com/cockroachdb/pebble/v2", openPebble, []string{"flush", "compact"}},
	"badger":    {"github.com/dgraph-io/badger/v4", openBadger, []string{"flatten", "collect"}},
	"goleveldb": {"github.com/syndtr/goleveldb", openLevel, []string{"compact"}},
	"buntdb":    {"github.com/tidwall/buntdb", openBunt, []string{"shrink"}},
	"pogreb":    {"github.com/akrylysov/pogreb", openPogreb, []string{"compact"}},
}

// unbatched holds the modules that cannot change several keys atomically.
var unbatched = []string{kinds["pogreb"].module}

// ignore returns nil if err is the expected error.
func ignore(err, expected error) error {
	if errors.Is(err, expected) {
		return nil
	}
	return err
}

// apply passes each change to put or to remove.
func apply(changes map[string][]byte, put func(key, value []byte) error, remove func(key []byte) error) (err error) {
	for key, value := range changes {
		if value == nil {
			err = errors.Join(err, remove([]byte(key)))
		} else {
			err = errors.Join(err, put([]byte(key), value))
		}
	}
	return err
}

type boltStore struct{ *bbolt.DB }

var bucket = []byte("store")

func openBolt(directory string, s settings) (store, error) {
	db, err := bbolt.Open(directory+"/store.db", 0o600, &bbolt.Options{NoFreelistSync: s["no_freelist_sync"].(bool)})
	if err != nil {
		return nil, err
	}
	return boltStore{db}, db.Update(func(tx *bbolt.Tx) error {
		_, err := tx.CreateBucketIfNotExists(bucket)
		return err
	})
}

func (db boltStore) get(key []byte) (value []byte, err error) {
	err = db.View(func(tx *bbolt.Tx) error {
		value = slices.Clone(tx.Bucket(bucket).Get(key))
		return nil
	})
	return value, err
}

func (db boltStore) write(changes map[string][]byte) error {
	return db.Update(func(tx *bbolt.Tx) error { return apply(changes, tx.Bucket(bucket).Put, tx.Bucket(bucket).Delete) })
}

func (db boltStore) scan(visit func(key, value []byte)) error {
	return db.View(func(tx *bbolt.Tx) error {
		return tx.Bucket(bucket).ForEach(func(key, value []byte) error {
			visit(key, value)
			return nil
		})
	})
}

func (db boltStore) act(string) error { return nil }

type pebbleStore struct{ *pebble.DB }

func openPebble(directory string, s settings) (store, error) {
	db, err := pebble.Open(directory, &pebble.Options{
		FormatMajorVersion:  pebble.FormatNewest,
		MemTableSize:        uint64(s.number("memtable_bytes")),
		MaxManifestFileSize: int64(s.number("manifest_bytes")),
	})
	return pebbleStore{db}, err
}

func (db pebbleStore) get(key []byte) ([]byte, error) {
	value, closer, err := db.Get(key)
	if err != nil {
		return nil, ignore(err, pebble.ErrNotFound)
	}
	return slices.Clone(value), closer.Close()
}

func (db pebbleStore) write(changes map[string][]byte) error {
	batch := db.NewBatch()
	defer batch.Close()
	put := func(key, value []byte) error { return batch.Set(key, value, nil) }
	if err := apply(changes, put, func(key []byte) error { return batch.Delete(key, nil) }); err != nil {
		return err
	}
	return batch.Commit(pebble.Sync)
}

func (db pebbleStore) scan(visit func(key, value []byte)) error {
	items, err := db.NewIter(nil)
	if err != nil {
		return err
	}
	for items.First(); items.Valid(); items.Next() {
		visit(items.Key(), items.Value())
	}
	return items.Close()
}

func (db pebbleStore) act(name string) error {
	if name == "flush" {
		return db.Flush()
	}
	return db.Compact(context.Background(), []byte{0}, []byte{0xff}, false)
}

type badgerStore struct{ *badger.DB }

func openBadger(directory string, s settings) (store, error) {
	db, err := badger.Open(badger.DefaultOptions(directory).WithSyncWrites(true).WithLoggingLevel(badger.WARNING).
		WithMemTableSize(int64(s.number("memtable_bytes"))).WithValueThreshold(int64(s.number("value_threshold"))).
		WithValueLogFileSize(1 << 20).WithBlockCacheSize(1 << 20))
	return badgerStore{db}, err
}

func (db badgerStore) get(key []byte) (value []byte, err error) {
	err = db.View(func(tx *badger.Txn) error {
		item, err := tx.Get(key)
		if err == nil {
			value, err = item.ValueCopy([]byte{})
		}
		return ignore(err, badger.ErrKeyNotFound)
	})
	return value, err
}

func (db badgerStore) write(changes map[string][]byte) error {
	return db.Update(func(tx *badger.Txn) error { return apply(changes, tx.Set, tx.Delete) })
}

func (db badgerStore) scan(visit func(key, value []byte)) error {
	return db.View(func(tx *badger.Txn) error {
		items := tx.NewIterator(badger.DefaultIteratorOptions)
		defer items.Close()
		for items.Rewind(); items.Valid(); items.Next() {
			value, err := items.Item().ValueCopy([]byte{})
			if err != nil {
				return err
			}
			visit(items.Item().Key(), value)
		}
		return nil
	})
}

func (db badgerStore) act(name string) error {
	if name == "flatten" {
		return db.Flatten(1)
	}
	return ignore(db.RunValueLogGC(0.5), badger.ErrNoRewrite)
}

type levelStore struct{ *leveldb.DB }

func openLevel(directory string, s settings) (store, error) {
	db, err := leveldb.OpenFile(directory, &opt.Options{WriteBuffer: s.number("memtable_bytes")})
	return levelStore{db}, err
}

func (db levelStore) get(key []byte) ([]byte, error) {
	value, err := db.Get(key, nil)
	if err != nil {
		return nil, ignore(err, leveldb.ErrNotFound)
	}
	return value, nil
}

func (db levelStore) write(changes map[string][]byte) error {
	batch := new(leveldb.Batch)
	for key, value := range changes {
		if value == nil {
			batch.Delete([]byte(key))
		} else {
			batch.Put([]byte(key), value)
		}
	}
	return db.Write(batch, &opt.WriteOptions{Sync: true})
}

func (db levelStore) scan(visit func(key, value []byte)) error {
	items := db.NewIterator(nil, nil)
	defer items.Release()
	for items.Next() {
		visit(items.Key(), items.Value())
	}
	return items.Error()
}

func (db levelStore) act(string) error { return db.CompactRange(util.Range{}) }

type buntStore struct{ *buntdb.DB }

func openBunt(directory string, _ settings) (store, error) {
	db, err := buntdb.Open(directory + "/store.db")
	if err != nil {
		return nil, err
	}
	var config buntdb.Config
	if err := db.ReadConfig(&config); err != nil {
		return nil, err
	}
	config.SyncPolicy = buntdb.Always
	return buntStore{db}, db.SetConfig(config)
}

func (db buntStore) get(key []byte) (value []byte, err error) {
	err = db.View(func(tx *buntdb.Tx) error {
		text, err := tx.Get(string(key))
		if err == nil {
			value = []byte(text)
		}
		return ignore(err, buntdb.ErrNotFound)
	})
	return value, err
}

func (db buntStore) write(changes map[string][]byte) error {
	return db.Update(func(tx *buntdb.Tx) error {
		put := func(key, value []byte) error {
			_, _, err := tx.Set(string(key), string(value), nil)
			return err
		}
		return apply(changes, put, func(key []byte) error {
			_, err := tx.Delete(string(key))
			return ignore(err, buntdb.ErrNotFound)
		})
	})
}

func (db buntStore) scan(visit func(key, value []byte)) error {
	return db.View(func(tx *buntdb.Tx) error {
		return tx.Ascend("", func(key, value string) bool {
			visit([]byte(key), []byte(value))
			return true
		})
	})
}

func (db buntStore) act(string) error { return ignore(db.Shrink(), buntdb.ErrShrinkInProcess) }

type pogrebStore struct{ *pogreb.DB }

func openPogreb(directory string, _ settings) (store, error) {
	db, err := pogreb.Open(directory, &pogreb.Options{BackgroundSyncInterval: -1})
	return pogrebStore{db}, err
}

func (db pogrebStore) get(key []byte) ([]byte, error) { return db.Get(key) }

func (db pogrebStore) write(changes map[string][]byte) error {
	return apply(changes, db.Put, db.Delete)
}

func (db pogrebStore) scan(func(key, value []byte)) error { return errors.ErrUnsupported }

func (db pogrebStore) act(string) error {
	_, err := db.Compact()
	return err
}
