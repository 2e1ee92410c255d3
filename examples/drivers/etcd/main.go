// A driver for etcd's Go client: chaos test --system etcd --nemesis partition --driver ./etcd-driver
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
)

type request struct {
	ID              int
	Op, Key         string
	Value, Old, New json.RawMessage
	Node            struct {
		Host string
		Port int
	}
	Settings    map[string]any
	Credentials struct{ User, Password string }
}

var (
	client         *etcd.Client
	reads          []etcd.OpOption
	errUnsupported = errors.New("unsupported")
)

func handle(r request) (value any, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	switch r.Op {
	case "hello":
		return map[string]any{"protocol": 1, "capabilities": []string{"key-value", "compare-and-set"}}, nil
	case "open":
		if r.Settings["etcd.reads"] == "serializable" {
			reads = append(reads, etcd.WithSerializable())
		}
		client, err = etcd.New(etcd.Config{
			Endpoints: []string{fmt.Sprintf("%s:%d", r.Node.Host, r.Node.Port)},
			Username:  r.Credentials.User, Password: r.Credentials.Password, DialTimeout: 2 * time.Second,
		})
	case "get":
		reply, err := client.Get(ctx, r.Key, reads...)
		if err != nil || len(reply.Kvs) == 0 {
			return nil, err
		}
		return json.RawMessage(reply.Kvs[0].Value), nil
	case "put":
		_, err = client.Put(ctx, r.Key, string(r.Value))
	case "delete":
		_, err = client.Delete(ctx, r.Key)
	case "compare_and_set":
		holds := etcd.Compare(etcd.Value(r.Key), "=", string(r.Old))
		if string(r.Old) == "null" {
			holds = etcd.Compare(etcd.CreateRevision(r.Key), "=", 0)
		}
		reply, err := client.Txn(ctx).If(holds).Then(etcd.OpPut(r.Key, string(r.New))).Commit()
		return err == nil && reply.Succeeded, err
	default:
		err = errUnsupported
	}
	return nil, err
}

func main() {
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var r request
		if input.Decode(&r) != nil {
			return
		}
		switch value, err := handle(r); err {
		case nil:
			output.Encode(map[string]any{"id": r.ID, "type": "ok", "value": value})
		case errUnsupported:
			output.Encode(map[string]any{"id": r.ID, "type": "fail", "code": "unsupported"})
		default: // A request that timed out may still be applied.
			output.Encode(map[string]any{"id": r.ID, "type": "info", "error": err.Error()})
		}
	}
}
