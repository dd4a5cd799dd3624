// Package stores tests tiered storage from the outside: one suite for all object stores, the binary on each of them,
// and a comparison with Apache Kafka.
//
// By default only the directory store runs. TEST_STORES=minio,seaweedfs,azurite also starts these servers on loopback,
// from the programs minio, weed and azurite-blob on the PATH. TEST_BAD_LINK=1 runs tiering, backups, restores and
// sweeps on MinIO, behind a proxy that fails requests, resets connections and limits the link.
package stores
