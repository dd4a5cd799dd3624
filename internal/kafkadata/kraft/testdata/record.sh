#!/bin/sh
# Records the fixtures of Apache Kafka releases. Requires Maven and JDK 17.
#
#   ./record.sh 3.3.2 3.9.1 4.4.0
#
# A release's directory receives the metadata log of a short run on loopback, the output of kafka-dump-log for each
# file (*.dump), and every version of every record type as Kafka serializes it (samples.jsonl).
set -eu
here=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export JAVA_TOOL_OPTIONS="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xmx1g ${JAVA_TOOL_OPTIONS:-}"

for release; do
	mkdir "$work/$release"
	cd "$work/$release"
	mvn -q -B -f "$here/pom.xml" -Dkafka.version="$release" -Dmdep.outputFile="$PWD/classpath" \
		org.apache.maven.plugins:maven-dependency-plugin:build-classpath
	timeout 600 java -cp "$(cat classpath)" "$here/Recorder.java" "$release"
	truncate -s 240 out/*index # keeps the entries and a little of the 10 MiB of preallocated space
	rm -rf "${here:?}/$release"
	mv out "$here/$release"
done
