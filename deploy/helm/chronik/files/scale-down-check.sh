#!/bin/bash
# Fails if the cluster has a member for which the new number of replicas leaves no pod.
replicas=$1 first_surplus_host=$2

if ! members=$(chronik-server node list --format name --timeout 30s); then
	# A sync that deletes no pod must be able to install or repair the cluster.
	[[ $first_surplus_host && $(nslookup "$first_surplus_host" 2>&1) == *NXDOMAIN* ]] && exit 0
	echo "cannot check the scale-down, because the cluster does not list its nodes; restore the cluster first" >&2
	exit 1
fi
surplus=()
for id in $members; do
	((id < replicas)) || surplus+=("$id")
done
if ((${#surplus[@]} > 0)); then
	echo "replicas=$replicas would stop members of the cluster; first run: chronik-server node remove ${surplus[*]}" >&2
	exit 1
fi
