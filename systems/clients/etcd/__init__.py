"""The protocol of etcd, over gRPC and over the JSON gateway."""
