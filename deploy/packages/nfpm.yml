# The deb and rpm packages. dist.sh runs nfpm in an unpacked archive, so the paths are relative to that directory.
name: chronik
version: ${VERSION}
arch: ${ARCH}
section: net
maintainer: The Chronik Authors
homepage: https://github.com/chronik-stream/chronik
license: Apache-2.0
description: |
  Kafka-compatible broker in one static binary
  Chronik works with existing Kafka clients and tools, and needs no other service.
depends: [systemd]
recommends: [ca-certificates]
umask: 0o022

# The package does not own /var/lib/chronik, so that no removal deletes data. systemd creates it at the first start.
contents:
  - {src: chronik-server, dst: /usr/bin/chronik-server}
  - {src: chronik.service, dst: /usr/lib/systemd/system/chronik.service}
  - {src: deploy/systemd/chronik.sysusers, dst: /usr/lib/sysusers.d/chronik.conf}
  - {dst: /etc/chronik, type: dir}
  - {src: deploy/systemd/chronik.yaml, dst: /etc/chronik/chronik.yaml, type: config|noreplace}
  - {src: deploy/systemd/*.env, dst: /usr/share/chronik/}
  - {src: deploy/systemd/secured.yaml, dst: /usr/share/chronik/}
  - {src: deploy/systemd/secured.conf, dst: /usr/share/chronik/}
  - {src: deploy/prometheus/alerts.yml, dst: /usr/share/chronik/}
  - {src: deploy/grafana/dashboard.json, dst: /usr/share/chronik/}
  - {src: man/*, dst: /usr/share/man/man1/}
  - {src: completions/chronik-server.bash, dst: /usr/share/bash-completion/completions/chronik-server}
  - {src: completions/chronik-server.fish, dst: /usr/share/fish/vendor_completions.d/}
  - {src: completions/_chronik-server, dst: /usr/share/zsh/vendor-completions/, packager: deb}
  - {src: completions/_chronik-server, dst: /usr/share/zsh/site-functions/, packager: rpm}
  - {src: docs, dst: /usr/share/doc/chronik/docs, type: tree}
  - {src: NOTICE, dst: /usr/share/doc/chronik/}
  - {src: LICENSE, dst: /usr/share/doc/chronik/copyright, packager: deb}
  - {src: LICENSE, dst: /usr/share/licenses/chronik/LICENSE, type: license, packager: rpm}

scripts:
  postinstall: deploy/packages/postinstall.sh
  preremove: deploy/packages/preremove.sh
  postremove: deploy/packages/postremove.sh
