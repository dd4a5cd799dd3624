#!/bin/bash
# Delays the start of a node while maintenanceNodes lists it.
listed() { grep -qw "$CHRONIK_NODE_ID" /etc/chronik/config/maintenance-nodes; }

trap 'exit 1' TERM
if listed; then
	echo "node $CHRONIK_NODE_ID is in maintenance; to start it, remove it from maintenanceNodes"
fi
while listed; do sleep 1; done
