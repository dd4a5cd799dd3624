#!/bin/sh
# Runs a cluster of three nodes on this machine: deploy/three-nodes/run.sh
# To enable TLS, SASL and ACLs: deploy/three-nodes/run.sh secured
# Data, logs and certificates are stored in ./chronik-data. Ctrl-C shuts the nodes down cleanly.
set -eu

server=${SERVER:-chronik-server}
command -v "$server" >/dev/null || {
	echo "$server is not in PATH; run make build and set SERVER=bin/chronik-server" >&2
	exit 1
}
secured=${1:-}
data=chronik-data
if [ "$secured" ]; then
	data=chronik-data/secured
fi
mkdir -p "$data"

if [ "$secured" ] && ! [ -e "$data/admin.properties" ]; then
	"$server" cert ca --dir "$data"
	for node in 1 2 3; do
		"$server" cert node --dir "$data" --id "$node" --host localhost
	done
	umask 077
	password=$(head -c 18 /dev/urandom | base64)
	printf 'sasl.username=admin\nsasl.password=%s\nssl.truststore.location=%s/ca.pem\n' "$password" "$data" >"$data/admin.properties"
fi

pids=
stop() {
	trap '' INT TERM
	for pid in $pids; do kill -TERM "$pid" 2>/dev/null || :; done
	for pid in $pids; do wait "$pid" 2>/dev/null || :; done
}
trap 'stop; exit 0' INT TERM

start() { # node, Kafka port, Raft port, peers
	node=$1 raft=$3 peers=$4 address="localhost:$2"
	if [ "$secured" ]; then
		set -- --config "$(dirname "$0")/secured.yaml" -o "listeners=SASL_SSL://$address" -o "ssl.keystore.location=$data/node-$node.pem" \
			-o "ssl.truststore.location=$data/ca.pem" -o "initial.users=SCRAM-SHA-256=[name=admin,password=\${file:$data/admin.properties:sasl.password}]"
	else
		set -- --kafka-port "$2" --advertised-addr localhost
	fi
	"$server" "$@" --node-id "$node" --data-dir "$data/node-$node" \
		raft-cluster --raft-addr "0.0.0.0:$raft" --peers "$peers" >>"$data/node-$node.log" 2>&1 &
	pids="$pids $!"
	echo "node $node: $address, log $data/node-$node.log"
}
start 1 9092 5001 "2@localhost:5002,3@localhost:5003"
start 2 9093 5002 "1@localhost:5001,3@localhost:5003"
start 3 9094 5003 "1@localhost:5001,2@localhost:5002"
echo "bootstrap servers: localhost:9092,localhost:9093,localhost:9094; Ctrl-C stops the cluster"
if [ "$secured" ]; then
	echo "to authenticate commands, add --command-config $data/admin.properties"
fi

while sleep 1; do
	for pid in $pids; do
		kill -0 "$pid" 2>/dev/null || {
			echo "a node exited unexpectedly; see its log" >&2
			stop
			exit 1
		}
	done
done
