#!/bin/sh
set -e

# An upgrade runs this script too. For a removal, dpkg passes "remove" and rpm passes 0.
case $1 in
remove | 0)
	systemctl --no-reload disable chronik
	if [ -d /run/systemd/system ]; then
		systemctl stop chronik
	fi
	;;
esac
