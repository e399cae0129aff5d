# shellcheck shell=bash
# Sourced by the commands in needs.py: installs programs from other sources than Debian's packages.

download_packages() { # PACKAGE...
    apt-get download -q "$@" && return
    # If no package was missing, apt may not have its lists yet.
    if [ "$(id -u)" = 0 ]; then apt-get update -q; else sudo -n apt-get update -q; fi && apt-get download -q "$@"
}

# Only its programs, because the package starts a server.
get_prometheus() {
    [ ! -x build-prometheus/usr/bin/promtool ] || return 0
    rm -rf build-prometheus && mkdir build-prometheus && cd build-prometheus || return
    download_packages prometheus && dpkg -x prometheus_*.deb .
}

# The test unpacks them, because an installation would start a web server and a name server.
get_applications() {
    [ ! -e build-applications/complete ] || return 0
    rm -rf build-applications && mkdir -p build-applications/{mediawiki,powerdns} || return
    (cd build-applications/mediawiki && download_packages mediawiki mediawiki-classes) || return
    local libraries
    libraries=$(apt-get install -s --no-install-recommends pdns-server | awk '$1 == "Inst" && $2 ~ /^lib/ {print $2}')
    # shellcheck disable=SC2086 # a list of names
    (cd build-applications/powerdns && download_packages pdns-server pdns-backend-sqlite3 $libraries) &&
        touch build-applications/complete
}

# from_conda NAME PACKAGE...: installs into build-conda/NAME. A failure counts as a skip, because some tests only check
# less without the program.
from_conda() {
    local prefix=$PWD/build-conda/$1; shift
    [ "$(cat "$prefix.installed" 2>/dev/null)" != "$*" ] || return 0
    mkdir -p build-conda
    if command -v micromamba >/dev/null && flock build-conda micromamba create -y -q -p "$prefix" -c conda-forge "$@"; then
        echo "$*" >"$prefix.installed"
    else
        echo "skip conda-forge: micromamba is missing, or could not install $*"
    fi
}

from_npm() { # FOLDER [OPTION ...]
    cd "$1" || return
    [ node_modules/.package-lock.json -nt package-lock.json ] || npm ci --engine-strict --no-audit --no-fund --silent "${@:2}"
}

# It is compiled with the headers of the installed Node.js, because its installer would download a binary from GitHub.
get_better_sqlite3() {
    from_npm tests/clients/extension/node --ignore-scripts || return
    cd node_modules/better-sqlite3 || return
    [ -e build/Release/better_sqlite3.node ] ||
        CFLAGS=-O0 CXXFLAGS=-O0 npm run build-release -- --nodedir="$(node -p 'path.resolve(process.execPath, "../..")')"
}
