# shellcheck shell=bash
# Installs the programs that the tests need, on Debian and as root. Programs that are on the PATH are kept.

export DEBIAN_FRONTEND=noninteractive
programs=$PWD/bin/programs
export PATH=$PATH:$programs/bin:$programs/conda/bin:$programs/krb5/usr/bin:$programs/krb5/usr/sbin

# from_debian PROGRAM[:PACKAGE,...]... installs the packages of the missing programs.
from_debian() {
  local entry packages missing=()
  for entry; do
    command -v "${entry%:*}" >/dev/null && continue
    IFS=, read -ra packages <<<"${entry#*:}"
    missing+=("${packages[@]}")
  done
  ((${#missing[@]})) || return 0
  echo "installing ${missing[*]}"
  apt-get update -qq >/dev/null
  apt-get install -y -qq --no-install-recommends "${missing[@]}" >/dev/null
}

# from_conda_forge PROGRAM:PACKAGE... does the same with micromamba.
from_conda_forge() {
  local entry missing=() action=create
  for entry; do
    command -v "${entry%:*}" >/dev/null || missing+=("${entry#*:}")
  done
  ((${#missing[@]})) || return 0
  if ! command -v micromamba >/dev/null; then
    echo "micromamba is needed to install ${missing[*]}; install it, or put these programs on the PATH" >&2
    return 1
  fi
  [[ ! -d $programs/conda ]] || action=install
  echo "installing ${missing[*]}"
  micromamba "$action" -qy -p "$programs/conda" -c conda-forge "${missing[@]}"
}

# unpack_prometheus PROGRAM unpacks prometheus or promtool, because installing the package would start a server.
unpack_prometheus() {
  command -v "$1" >/dev/null && return 0
  local dir package=prometheus
  dir=$(mktemp -d)
  apt-get update -qq >/dev/null
  if apt-cache show "$1" 2>/dev/null | grep '^Filename:' >/dev/null; then
    package=$1 # promtool has a separate package since Debian 13
  fi
  (cd "$dir" && apt-get download -qq "$package" 2>/dev/null && dpkg-deb -x ./*.deb .)
  install -D "$dir/usr/bin/$1" "$programs/bin/$1"
  rm -r "$dir"
}

# unpack_kerberos unpacks MIT's KDC and tools, because installing them would start servers and search DNS for a realm.
unpack_kerberos() {
  local dir file package packages=(krb5-kdc krb5-admin-server krb5-user) libraries=(libsasl2-modules-gssapi-mit)
  if command -v krb5kdc kadmin.local kinit | awk 'END { exit NR != 3 }' && dpkg -s "${libraries[0]}" >/dev/null 2>&1; then
    return 0
  fi
  echo "unpacking ${packages[*]}"
  apt-get update -qq >/dev/null
  while read -r package; do
    libraries+=("$package")
  done < <(apt-cache depends --important "${packages[@]}" | awk '/Depends: lib(k|gss|verto|ss)/ { print $2 }' | sort -u)
  apt-get install -y -qq --no-install-recommends "${libraries[@]}" >/dev/null
  dir=$(mktemp -d)
  (cd "$dir" && apt-get download -qq "${packages[@]}" 2>/dev/null)
  mkdir -p "$programs/krb5"
  for file in "$dir"/*.deb; do
    dpkg-deb -x "$file" "$programs/krb5"
  done
  rm -r "$dir"
}

install_common() {
  local python=()
  python3 -m pip --version >/dev/null 2>&1 || python+=(:python3-pip)
  python3 -c 'import ensurepip' 2>/dev/null || python+=(:python3-venv)
  from_debian kcat ip:iproute2 gcc:gcc,libc6-dev chromium npm:nodejs,npm shellcheck javac:default-jdk-headless mvn:maven \
    openssl "${python[@]}"
  unpack_prometheus promtool
  unpack_kerberos
}
