#!/bin/sh
# Assembles the image's file system, except for chronik-server: rootfs.sh ARCHITECTURE DIRECTORY
# It runs on Debian in a build stage of the Dockerfile, and executes no program of the target architecture.
set -eu
arch=$1 root=$2 here=$(dirname "$0")

unpack() { # package:architecture, directory
	(cd "$(mktemp -d)" && apt-get -qq -o APT::Sandbox::User=root download "$1" && dpkg-deb -x ./*.deb "$2" && dpkg-deb -W ./*.deb)
}

mkdir -p "$root"
cd "$root"
mkdir -p etc/ssl/certs usr/bin usr/share/doc
mkdir -m 1777 tmp
ln -s usr/bin bin
cp /etc/ssl/certs/ca-certificates.crt etc/ssl/certs/

# The health checks and init steps of compose files expect Bash and the usual utilities.
dpkg --add-architecture "$arch"
apt-get -qq update
for package in bash-static busybox-static; do
	mkdir usr/share/doc/$package
	unpack "$package:$arch" /tmp/target >usr/share/doc/$package/version
	cp /tmp/target/usr/share/doc/$package/copyright usr/share/doc/$package/
done
cp -R /usr/share/common-licenses usr/share/
install /tmp/target/bin/bash-static usr/bin/bash
install /tmp/target/bin/busybox "$here/entrypoint" "$here/nc" usr/bin/
ln -s bash usr/bin/sh
unpack "busybox-static:$(dpkg --print-architecture)" /tmp/native
applets=$(/tmp/native/bin/busybox --list)
for applet in $applets; do
	[ -e "usr/bin/$applet" ] || ln -s busybox "usr/bin/$applet"
done

# The tools and start scripts of the Apache Kafka, Confluent and Bitnami images.
link() {
	mkdir -p "$(dirname "$1")"
	ln -s /usr/bin/chronik-server "$1"
}
for dir in usr/bin opt/kafka/bin opt/bitnami/kafka/bin; do
	for tool in kafka-topics kafka-broker-api-versions kafka-cluster; do
		link $dir/$tool
		link $dir/$tool.sh
	done
done
link etc/kafka/docker/run
link etc/confluent/docker/run
link opt/bitnami/scripts/kafka/run.sh

printf '%s\n' root:x:0:0::/:/bin/bash chronik:x:1000:1000::/home/chronik:/bin/bash >etc/passwd
printf '%s\n' root:x:0: chronik:x:1000: >etc/group
# A new named volume inherits the owner of its mount point. Group 0 serves platforms that assign an arbitrary user ID.
install -d -o 1000 -g 0 -m 0775 home/chronik var/lib/chronik var/lib/kafka var/lib/kafka/data \
	bitnami bitnami/kafka bitnami/kafka/data tmp/kafka-logs tmp/kraft-combined-logs
