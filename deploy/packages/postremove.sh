#!/bin/sh
# The data in /var/lib/chronik and the user that owns it remain, also after a purge.
set -e

if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
fi
