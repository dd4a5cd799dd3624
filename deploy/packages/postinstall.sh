#!/bin/sh
# The node is not started, because its first start decides whether it is a single node or a member of a cluster.
# It is not restarted either, because an unattended upgrade could then stop a majority of the nodes together.
set -e

systemd-sysusers chronik.conf
[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload
if systemctl is-active --quiet chronik; then
	echo "Chronik still runs the previous version. On one node at a time, run: systemctl restart chronik"
else
	echo "Review /etc/chronik/chronik.yaml, then run: systemctl enable --now chronik"
fi
