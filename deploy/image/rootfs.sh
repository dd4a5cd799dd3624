#!/bin/sh
# Assembles the image's file system, except for chronik-server: rootfs.sh ARCHITECTURE DIRECTORY
# It runs on Debian in a build stage of the Dockerfile, and executes no program of the target architecture.
set -eu
arch=$1 root=$2 here=$(dirname "$0")

unpack() { # package:architecture, directory
	(cd "$(mktemp -d -p "$work")" && apt-get -qq -o APT::Sandbox::User=root download "$1" && dpkg-deb -x ./*.deb "$2" && dpkg-deb -W ./*.deb)
}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$root"
cp -R "$here/files/." "$root"
cd "$root"
root=$PWD
# A checkout may have lost the modes.
chmod -R 755 .
chmod 644 opt/kafka/config/server.properties
mkdir -p etc/ssl/certs usr/sbin usr/share/doc
mkdir -m 1777 tmp
ln -s usr/bin bin
cp /etc/ssl/certs/ca-certificates.crt etc/ssl/certs/

# The health checks and init steps of compose files expect Bash and the usual utilities.
dpkg --add-architecture "$arch"
apt-get -qq update
for package in bash-static busybox-static busybox libc6; do
	mkdir usr/share/doc/$package
	unpack "$package:$arch" "$work/$package" >usr/share/doc/$package/version
	cp "$work/$package/usr/share/doc/$package/copyright" usr/share/doc/$package/
done
cp -R /usr/share/common-licenses usr/share/
install "$work/bash-static/bin/bash-static" usr/bin/bash
install "$work/busybox-static/bin/busybox" usr/bin/
ln -s bash usr/bin/sh
# The static BusyBox has more commands, but it prefers them to those on the PATH, which breaks "timeout 5 nc -z".
# The commands that run other programs therefore come from the dynamic build.
install "$work/busybox/bin/busybox" usr/libexec/
(cd "$work/libc6" && find lib* \( -name 'ld-linux*' -o -name libc.so.6 -o -name libresolv.so.2 \) -exec cp -P --parents -t "$root" {} +)
for applet in ash env find ionice setsid taskset time timeout watch xargs; do
	ln -s ../libexec/busybox usr/bin/$applet
done
unpack "busybox-static:$(dpkg --print-architecture)" "$work/native"
applets=$("$work/native/bin/busybox" --list)
for applet in $applets; do
	[ -e "usr/bin/$applet" ] || ln -s busybox "usr/bin/$applet"
done

# The tools and start scripts of the Apache Kafka, Confluent and Bitnami images.
link() { # target, names...
	target=$1
	shift
	for name; do
		mkdir -p "$(dirname "$name")"
		ln -s "$target" "$name"
	done
}
link chronik-server usr/bin/cub usr/bin/ub
for tool in acls broker-api-versions cluster configs console-consumer console-producer consumer-groups metadata-quorum storage topics \
	consumer-perf-test delete-records dump-log features get-offsets leader-election log-dirs producer-perf-test reassign-partitions \
	share-groups transactions; do
	link chronik-server usr/bin/kafka-$tool
done
for path in usr/bin/kafka-* usr/bin/zookeeper-*; do
	link "/$path" "$path.sh"
	for dir in opt/kafka/bin opt/bitnami/kafka/bin; do
		link "/$path" "$dir/${path##*/}" "$dir/${path##*/}.sh"
	done
done
# Copies, because start scripts edit these files, and a mount over a link would replace the link's target.
for path in etc/kafka/docker/run etc/kafka/docker/launch opt/bitnami/scripts/kafka/run.sh run.sh; do
	install -D usr/libexec/chronik/launch $path
done
for path in etc/confluent/docker/configure etc/confluent/docker/ensure opt/bitnami/scripts/kafka/setup.sh; do
	install -D usr/libexec/chronik/no-op $path
done
for path in entrypoint.sh opt/bitnami/scripts/kafka/entrypoint.sh __cacert_entrypoint.sh; do
	install -D usr/bin/entrypoint $path
done
install -D -m 644 -t opt/kafka/config/kraft opt/kafka/config/server.properties
touch etc/kafka/kafka.properties

printf '%s\n' root:x:0:0::/:/bin/bash chronik:x:1000:1000::/home/chronik:/bin/bash >etc/passwd
printf '%s\n' root:x:0: chronik:x:1000: >etc/group
# A new named volume inherits the owner of its mount point. Group 0 serves platforms that assign an arbitrary user ID.
mkdir -p home/chronik home/appuser var/lib/chronik var/lib/kafka/data var/log/kafka etc/kafka/secrets mnt/shared/config opt/kafka/logs \
	bitnami/kafka/data bitnami/kafka/config opt/bitnami/kafka/config tmp/kafka-logs tmp/kraft-combined-logs
for dir in home/* var/*/* etc/kafka etc/confluent mnt/shared opt/kafka bitnami opt/bitnami/kafka tmp/*; do
	chown -hR 1000:0 "$dir"
	chmod -R g=u "$dir"
done
