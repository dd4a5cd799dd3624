#!/bin/bash
# Keeps the node of a terminating pod running until the cluster can spare it. The StatefulSet controller does not wait
# for an unavailable pod with a lower ordinal, and ignores the disruption budget.
domain=$1 safe_to_stop_seconds=$2 hold_seconds=$3

# Tell the hooks of other pods that this pod is terminating.
busybox nc -ll -p 9645 -e echo "$CHRONIK_NODE_ID" </dev/null &>/dev/null &

# The mounted file may already have properties that only the next version accepts.
chronik-server config validate &>/dev/null || export CHRONIK_CONFIG=/etc/chronik/config/defaults.yaml

# Sets "staying" unless all running nodes are terminating, and "preceded" if one with a higher ID is terminating.
survey() {
	local records addresses address id
	staying=false preceded=false
	records=$(nslookup "$domain" 2>&1)
	addresses=$(sed -n '/^Name:/,$s/^Address: *//p' <<<"$records")
	[[ $addresses || $records == *NXDOMAIN* ]] || staying=true # unknown while DNS is down
	for address in $addresses; do
		id=$(busybox nc -w 3 "$address" 9645 </dev/null 2>/dev/null)
		if [[ $id =~ ^[0-9]+$ ]]; then
			((id > CHRONIK_NODE_ID)) && preceded=true
		elif busybox nc -w 3 "$address" 9092 -e true 2>/dev/null; then
			staying=true
		fi
	done
}

# Succeeds if the cluster works, and needs this node until another node recovers.
needed() {
	grep -qE '^raft-leader +ok' <<<"$report" &&
		grep -E '^(quorum|min-isr) +failed' <<<"$report" | grep -qv 'fewer than three voters'
}

last_needed=$SECONDS
while true; do
	survey
	if report=$(chronik-server health safe-to-stop --exclude replication-factor 2>&1); then
		$preceded || exit 0
	elif $staying && needed && ((SECONDS < hold_seconds)); then
		last_needed=$SECONDS
	fi
	if ((SECONDS - last_needed >= safe_to_stop_seconds)); then
		echo "$report" >&2
		exit 1
	fi
	sleep 1
done
