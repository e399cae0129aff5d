# shellcheck shell=bash
# Sourced by tests/run: installs the programs that the selected suites need.

QUICK_PACKAGES="check python3 ccache iproute2"
REST_PACKAGES="clang libclang-rt-dev clang-format clang-tidy cppcheck flake8 mypy redis-server redis-tools sqlite3 zstd curl
man-db zsh g++ python3-redis python3-rq python3-celery ruby-sidekiq kcat python3-kafka
php-cli php-redis php-illuminate-queue php-illuminate-redis"

get_debian_packages() {
    local need="$BUILD_PACKAGES $QUICK_PACKAGES"
    # shellcheck disable=SC2086 # a list of names
    wants $REST packages coverage && need="$need $REST_PACKAGES"
    wants cluster && need="$need libmicrohttpd-dev" # for the earlier releases
    wants instructions && need="$need valgrind"
    wants ui && need="$need chromium fonts-dejavu-core"
    if wants cluster clients recipes ui lint; then
        command -v node >/dev/null || need="$need nodejs"
        command -v npm >/dev/null || need="$need npm"
    fi
    wants arm64 && need="$need gcc-aarch64-linux-gnu libc6-dev-arm64-cross qemu-user"
    wants coverage && need="$need gcovr"
    wants packages && need="$need debootstrap systemd-container"
    # shellcheck disable=SC2086 # a list of names
    install_packages $need
}

# Only its programs, because the package starts a server.
get_prometheus() {
    command -v promtool >/dev/null && return
    rm -rf build-prometheus && mkdir build-prometheus || return
    (
        cd build-prometheus || exit
        # If no package was missing, apt may not have its lists yet.
        apt-get download -q prometheus || { $SUDO apt-get update -q && apt-get download -q prometheus; } || exit
        dpkg -x prometheus_*.deb .
    ) || return
    export PATH=$PWD/build-prometheus/usr/bin:$PATH
}

# from_conda NAME PACKAGE...: installs into build-NAME. A failure counts as a skip, because some tests only check less
# without the program.
from_conda() {
    local name=$1; shift
    command -v micromamba >/dev/null && micromamba create -y -q -p "$PWD/build-$name" -c conda-forge "$@" && return
    skipped "conda-forge/$name" "micromamba is missing, or could not install $*"
    return 1
}

from_npm() { (cd "$1" && npm ci --no-audit --no-fund --silent "${@:2}") || broken "npm-$1"; } # FOLDER [OPTION ...]

get_other_programs() {
    wants clients recipes lint && from_npm examples
    wants lint && from_npm tests/lint
    wants ui && from_npm tests/ui
    wants clients && from_npm tests/clients
    wants cluster clients && from_npm tests/clients/sql --ignore-scripts
    if wants cluster clients; then
        from_conda kafka python-confluent-kafka kafka-python python-snappy lz4 zstandard minio-server &&
            export KAFKA_PYTHON=$PWD/build-kafka/bin/python MINIO=$PWD/build-kafka/bin/minio
    fi
    wants cluster || return 0
    get_prometheus || broken prometheus
    # Last in PATH, because it also has the tools of libraries.
    from_conda kubernetes kubernetes-server kubernetes-client etcd && export PATH=$PATH:$PWD/build-kubernetes/bin
    from_conda redis redis-server=8.6 && export REDIS_8=$PWD/build-redis/bin/redis-server
    from_conda valkey valkey-server=9.1 && export VALKEY=$PWD/build-valkey/bin/valkey-server
    # A newer SQLite than the system's, and the libcurl of Debian 13.
    from_conda sqlite 'libsqlite>=3.54' && export NEWER_SQLITE=$PWD/build-sqlite/lib/libsqlite3.so.0
    from_conda libcurl libcurl=8.14 && export NEWER_LIBCURL=$PWD/build-libcurl/lib/libcurl.so.4
}
