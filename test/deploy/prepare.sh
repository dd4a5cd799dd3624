#!/bin/bash
# Builds what the tests in this directory run: the image, two versions of the packages, the examples and a Debian system.
# These steps need the network, which the tests do not have. "make deploy-test" runs this script first.
#
# No registry is used. The images of Go, Prometheus and Kafka are assembled from Debian and this machine's programs.
set -euo pipefail
dir=${TEST_DEPLOY_DIR:?}

for program in podman runc docker-compose debootstrap systemd-nspawn rpm prometheus helm kubectl etcd \
	kube-apiserver kube-controller-manager kube-scheduler javac jlink mvn npm python3; do
	command -v $program >/dev/null || { echo "$program is not installed; see test/deploy/README.md" >&2; exit 1; }
done

# The binaries are stripped anyway. With the same flag, the host and the image's builder share the build cache.
no_debug_info=-gcflags=all=-dwarf=false
export GOFLAGS="${GOFLAGS:-} $no_debug_info"

# A separate store keeps the tests away from this machine's images and containers.
mkdir -p "$dir"
export CONTAINERS_CONF=$dir/containers.conf CONTAINERS_STORAGE_CONF=$dir/storage.conf
cat >"$CONTAINERS_STORAGE_CONF" <<END
[storage]
driver = "overlay"
graphroot = "$dir/storage"
runroot = "/run/chronik-deploy-test/storage"
END
cat >"$CONTAINERS_CONF" <<END
[containers]
default_ulimits = ["nofile=16384:16384", "nproc=16384:16384"]
log_driver = "k8s-file"
[network]
network_backend = "netavark"
network_config_dir = "/run/chronik-deploy-test/networks"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
lock_type = "file"
tmp_dir = "/run/chronik-deploy-test/libpod"
END

if [ ! -d "$dir/debian" ]; then
	rm -rf "$dir/debian.tmp"
	debootstrap --variant=minbase --include=systemd,systemd-sysv,ca-certificates bookworm "$dir/debian.tmp"
	mv "$dir/debian.tmp" "$dir/debian"
fi
if ! podman image exists localhost/builder; then
	tar -C "$dir/debian" --exclude=./var/cache/apt/archives -c . | podman import -q \
		-c 'ENV PATH=/host/go/bin:/usr/sbin:/usr/bin' -c 'ENV GOCACHE=/host/cache' -c 'ENV GOMODCACHE=/host/mod' \
		-c "ENV GOFLAGS=\"$no_debug_info\"" - localhost/builder
fi
prometheus=$(grep -o 'docker.io/prom/prometheus:.*' deploy/compose/cluster/compose.yaml)
if ! podman image exists "$prometheus"; then
	container=$(podman create localhost/builder true)
	podman cp "$(command -v prometheus)" "$container:/usr/bin/"
	podman commit -q -c 'ENTRYPOINT ["prometheus"]' -c 'CMD ["--config.file=/etc/prometheus/prometheus.yml"]' "$container" "$prometheus"
	podman rm "$container"
fi
if ! podman image exists localhost/kafka; then
	rm -rf "$dir/kafka"
	mkdir -p "$dir/kafka/libs"
	mvn -q -B -f test/harness/kafka/pom.xml -P kafka org.apache.maven.plugins:maven-dependency-plugin:build-classpath \
		-Dmdep.outputFile="$dir/kafka/classpath"
	tr : '\n' <"$dir/kafka/classpath" | xargs cp -t "$dir/kafka/libs"
	jlink --add-modules java.se,jdk.management,jdk.unsupported --output "$dir/kafka/java"
	chmod -R a+rX "$dir/kafka"
	container=$(podman create localhost/builder true)
	podman cp "$dir/kafka" "$container:/opt/kafka"
	podman commit -q "$container" localhost/kafka
	podman rm "$container"
fi

test/deploy/testcontainers/build.sh "$dir/testcontainers"

system=linux/$(go env GOARCH)
make dist SYSTEMS="$system" DIST="$dir/dist"
make dist SYSTEMS="$system" DIST="$dir/dist-next" VERSION=99.0.0

# Podman 4.3 does not predefine BUILDPLATFORM for FROM.
flags="--build-arg BUILDER=localhost/builder --build-arg BUILDPLATFORM=$system --pull=never --network host"
flags+=" -v $(go env GOROOT):/host/go:ro -v $(go env GOCACHE):/host/cache -v $(go env GOMODCACHE):/host/mod"
for arch in amd64 arm64; do
	make image DOCKER=podman IMAGE=chronik:$arch IMAGE_FLAGS="$flags --platform linux/$arch"
done
podman tag "chronik:${system#*/}" docker.io/library/chronik:latest
podman image prune --force --filter until=24h
