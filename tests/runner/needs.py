"""The builds and the other programs that suites need, and how each is obtained."""
import dataclasses


@dataclasses.dataclass(frozen=True)
class Build:
    """A configuration of the source, in the folder build-NAME."""
    options: tuple
    flags: str = ""
    processor_seconds: int = 0  # for both programs, with an empty ccache
    slowdown: float = 1  # of a test, against the checked build
    compiler: str = ""


@dataclasses.dataclass(frozen=True)
class Need:
    packages: str = ""  # of Debian
    command: str = ""  # a function of programs.sh with its arguments, or any other command
    seconds: int = 0
    processor_seconds: int = 0
    env: tuple = ()  # pairs of a variable and a path. PATH is extended at its end.


O1 = ("-Doptimization=1", "-Ddebug=false")
CHECKS = ("-Dcrash_points=true", "-Dslow_asserts=true")
# At -O1, GCC reports variables as uninitialized that are not.
LEAN = "-g1 -Wno-maybe-uninitialized"
FUZZ = ("-Ddebug=false", "-Dfuzz=true", "-Dslow_asserts=true", "-Db_lundef=false", "-Db_sanitize=address,undefined")
FUZZ_FLAGS = "-g1 -fsanitize=fuzzer-no-link"
BUILDS = {
    "checked": Build((*O1, *CHECKS), LEAN, 260),
    # A third of the time of a sanitized build would go into the omitted checks. A NULL pointer ends a program without
    # them, and the build of the fuzzers has them, for the code that it reaches. GCC warns about paths that only the
    # recovery from a report would take.
    "asan": Build((*O1, "-Dcrash_points=true", "-Db_sanitize=address,undefined"),
                  f"{LEAN} -fno-sanitize=null,alignment,object-size -fno-sanitize-recover=undefined", 520, 3),
    # It differs from the checked build only in base/build_options.h, so ccache has nearly all of it.
    "counted": Build((*O1, "-Dtests=false"), LEAN, 40),
    "tsan": Build((*O1, "-Dcrash_points=true", "-Db_sanitize=thread"), LEAN, 420, 5),
    # The short runs of the fuzzers take less time than the optimizer would.
    "fuzzers": Build(("-Doptimization=0", *FUZZ), FUZZ_FLAGS, 400, compiler="ccache clang-22"),
    "fuzzers-o1": Build(("-Doptimization=1", *FUZZ), FUZZ_FLAGS, 700, compiler="ccache clang-22"),
    "release": Build(("--buildtype=release",), processor_seconds=380),
}
PACKAGES_OF_ALL = "check python3 ccache iproute2"


def conda(name, packages, **env):
    return Need("", f"from_conda {name} {packages}", 20, 10,
                tuple((variable, f"build-conda/{name}/{path}") for variable, path in env.items()))


def npm(folder, options="", packages="", seconds=20):
    return Need(packages, f"from_npm {folder} {options}", seconds, seconds * 3 // 4)


NEEDS = {
    **{name: Need("clang-22 libclang-rt-22-dev" if build.compiler else "") for name, build in BUILDS.items()},
    "tools": Need("redis-server redis-tools sqlite3 zstd curl kcat python3-redis python3-kafka"),
    "frameworks": Need("python3-rq python3-celery ruby-sidekiq php-cli php-redis php-illuminate-queue "
                       "php-illuminate-redis python3-django-redis"),
    "haproxy": Need("haproxy"),
    "pytest": Need("python3-pytest"),
    "containers": Need("python3-yaml socat"),
    "tutorial": Need("python3-confluent-kafka"),
    "django": Need("python3-django"),
    "sqlalchemy": Need("python3-sqlalchemy"),
    "django-recipe": Need("python3-django-redis python3-celery gunicorn"),
    "sqlite-drivers": Need("python3-alembic ruby-activerecord ruby-railties ruby-sqlite3 rake php-cli php-sqlite3 "
                           "php-laravel-framework default-jdk-headless libxerial-sqlite-jdbc-java golang-go "
                           "golang-github-mattn-go-sqlite3-dev"),
    "better-sqlite3": Need("make", "get_better_sqlite3", 60, 55),
    "php": conda("php", "php=8.5", CURRENT_PHP="bin/php"),
    "python": conda("python", "python=3.13 django=6.0 sqlalchemy=2.1", CURRENT_PYTHON="bin/python"),
    "better-sqlite3-13": npm("tests/clients/extension/node-current", "--ignore-scripts"),
    "applications": Need("php-cli php-fpm php-intl php-mbstring php-sqlite3 php-xml libfcgi-bin", "get_applications",
                         10, 3, (("APPLICATIONS", "build-applications"),)),
    "linters": npm("tests/lint", packages="clang-format-22 clang-tidy-22 cppcheck flake8 mypy mkdocs libpq-dev"),
    "man": Need("man-db zsh"),
    "valgrind": Need("valgrind"),
    # Debian's cross compiler is too old. It supplies only the linker and the runtime.
    "qemu": Need("clang-22 gcc-aarch64-linux-gnu libc6-dev-arm64-cross qemu-user", "tests/arm64/run build", 300, 600),
    "gcovr": Need("gcovr"),
    "nspawn": Need("debootstrap systemd-container"),
    "examples": npm("examples"),
    "orm": npm("examples/orm", "--ignore-scripts"),
    "browser": npm("tests/ui", packages="chromium fonts-dejavu-core"),
    "js": npm("tests/clients"),
    "js-sql": npm("tests/clients/sql", "--ignore-scripts", seconds=80),
    "prometheus": Need("", "get_prometheus", 10, 3, (("PATH", "build-prometheus/usr/bin"),)),
    "kafka": conda("kafka", "python-confluent-kafka kafka-python python-snappy lz4 zstandard",
                   KAFKA_PYTHON="bin/python"),
    "minio": conda("minio", "minio-server", MINIO="bin/minio"),
    "kubernetes": conda("kubernetes", "kubernetes-server kubernetes-client etcd", PATH="bin"),
    "helm": conda("helm", "kubernetes-helm", PATH="bin"),
    "redis": conda("redis", "redis-server=8.6", REDIS_8="bin/redis-server"),
    "redis-newest": conda("redis-newest", "redis-server=8.8", NEWEST_REDIS="bin/redis-server"),
    "valkey": conda("valkey", "valkey-server=9.1", VALKEY="bin/valkey-server"),
    # A newer SQLite than the system's, and the libcurl of Debian 13.
    "sqlite": conda("sqlite", "'libsqlite>=3.54'", NEWER_SQLITE="lib/libsqlite3.so.0"),
    "libcurl": conda("libcurl", "libcurl=8.14", NEWER_LIBCURL="lib/libcurl.so.4"),
    # The build with the seeded defects. It implies the needs of the suites that their catalogue names.
    "defects": Need("", "python3 tests/defects/table.py --named --build-only", 400, 750),
    "last": Need("", "python3 tests/cluster/releases.py", 90, 170),
}
