#!/bin/sh
# Builds the release files for the given systems, such as linux/amd64. "make dist" runs it and sets the variables.
set -eu
: "${GO:?}" "${LDFLAGS:?}" "${VERSION:?}" "${DIST:?}"
nfpm=github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.45.2

umask 022
export CGO_ENABLED=0
mkdir -p "$DIST"
dist=$(cd "$DIST" && pwd)
rm -f "$dist"/chronik[-_][0-9]* "$dist/SHA256SUMS"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# The files that all systems share.
mkdir "$work/common"
"$GO" run -trimpath ./internal/cli/mangen "$VERSION" "$work/common"
gzip -9n "$work"/common/man/*
cp -RL LICENSE NOTICE README.md docs deploy "$work/common"

package() { # the unpacked archive, architecture
	sed 's|/usr/local/bin/|/usr/bin/|' deploy/systemd/chronik.service >"$1/chronik.service"
	for format in deb rpm; do
		(cd "$1" && ARCH=$2 "$GO" run $nfpm package --config deploy/packages/nfpm.yml --packager $format --target "$dist")
	done
}

for system; do
	os=${system%/*} arch=${system#*/}
	name=chronik-$VERSION-$os-$arch
	cp -R "$work/common" "$work/$name"
	GOOS=$os GOARCH=$arch "$GO" build -trimpath -ldflags "$LDFLAGS" -o "$work/$name/" ./cmd/chronik-server
	if [ "$os" = windows ]; then
		(cd "$work" && zip -qr "$dist/$name.zip" "$name")
	else
		tar -C "$work" --owner=0 --group=0 -czf "$dist/$name.tar.gz" "$name"
	fi
	if [ "$os" = linux ]; then
		package "$work/$name" "$arch"
	fi
done

cd "$dist"
sha256sum chronik[-_][0-9]* >SHA256SUMS
cat SHA256SUMS
