# shellcheck shell=bash
# Sourced by tests/run: runs suites in network namespaces and in concurrent lanes, and counts their results.

# All lanes append their counts and the seconds of each step to this file, and to others with its name as a prefix.
results=$(mktemp)
lanes=
clean_up() {
    for lane in $lanes; do kill -- "-${lane%%:*}" 2>/dev/null; done
    rm -f "$results" "$results".*
}
trap clean_up EXIT
trap 'exit 130' INT TERM

count() { echo "count $2 $3 $1" >>"$results"; } # NAME PASSED FAILED
broken() { count "$1" 0 1; echo "FAILED: $1"; }
skipped() { echo "skipped $1: $2" >>"$results.skips"; } # NAME REASON

# Sets $used to the seconds of processor time that the commands of this lane have taken.
used=0
read_processor_time() {
    local file=$results.times-$BASHPID # $(times) would report the time of its own subshell
    times >"$file"
    used=$(awk -F '[ms ]+' 'NR == 2 { print int($1 * 60 + $2 + $3 * 60 + $4) }' "$file")
}

where=
lap=
lap_began=0
lap_used=0
step() { # NAME: ends the previous step
    read_processor_time
    [ -z "$lap" ] || echo "lap $((SECONDS - lap_began)) $((used - lap_used)) $lap$where" >>"$results"
    lap=$1
    lap_began=$SECONDS
    lap_used=$used
    [ -z "$1" ] || printf '\n==> %s\n' "$*"
}

finish() {
    step ""
    touch "$results.skips"
    grep -q '^count ' "$results" || broken "no-test-ran"
    printf '\n%d s; the slowest steps, and the processor time that they took:\n' $SECONDS
    sed -n 's/^lap //p' "$results" | sort -rn | head -n 30 |
        while read -r seconds processor name; do printf '%6d s %6d s  %s\n' "$seconds" "$processor" "$name"; done
    sed -n 's/^lane //p' "$results" |
        while read -r seconds processor name; do printf '%6d s %6d s  the whole lane %s\n' "$seconds" "$processor" "$name"; done
    [ ! -s "$results.failures" ] || { printf '\nThe failures again, abridged:\n'; head -n 60 "$results.failures"; }
    printf '\n'
    cat "$results.skips"
    awk -v skipped="$(wc -l <"$results.skips")" '
        $1 == "count" { passed += $2; failed += $3; if ($3 > 0) names = names " " $4 }
        END { if (names) print "failed in:" names
              printf "%d passed, %d failed, %d skipped\n", passed, failed, skipped
              exit failed > 0 }' "$results"
    exit
}

# beside NAME NICENESS FUNCTION: starts a lane, whose output `join` prints. A lane with a low priority multiplies its
# timeouts by $patience.
patience=1
beside() {
    set -m # a process group, so that the whole lane can be ended
    (
        set +m
        trap - EXIT INT TERM
        renice -n "$2" -p $BASHPID >/dev/null
        [ "$2" = 0 ] || patience=10
        where=" ($1)" lap='' lap_used=0 lane_began=$SECONDS
        "$3"
        step ""
        echo "lane $((SECONDS - lane_began)) $used $1" >>"$results"
    ) >"$results.$1" 2>&1 </dev/null &
    lanes="$lanes $!:$1"
    set +m
}

join() {
    local lane
    step "" # a step of this shell would be charged with the processor time of the lanes
    for lane in $lanes; do
        printf '\n==> lane %s\n' "${lane#*:}"
        tail -n +1 -f --pid="${lane%%:*}" "$results.${lane#*:}"
        wait "${lane%%:*}" || broken "${lane#*:}"
    done
    lanes=
}

# The prefix of a command that runs in a new network namespace with loopback only. Another user than root keeps its
# identity, and has capabilities only until the interface is up. Without namespaces, the harness separates the suites
# by ranges of ports.
if [ "$(id -u)" = 0 ]; then
    isolated=(unshare --net sh -c 'ip link set lo up && exec "$@"' sh)
else
    isolated=(unshare --net --map-current-user --keep-caps
        sh -c 'PATH=$PATH:/sbin ip link set lo up && exec setpriv --inh-caps=-all --ambient-caps=-all "$@"' sh)
fi
check_namespaces() {
    "${isolated[@]}" true 2>/dev/null && return
    isolated=()
    skipped namespaces "this system allows no network namespace, so the suites share its network"
}

# online NAME COMMAND...: a suite that ends with `N passed, N failed`, and prints `skip TEST: REASON` for each test that
# it skips.
online() {
    local name=$1 out line status passed failed; shift
    step "$name"
    out=$(mktemp)
    "$@" 2>&1 | tee "$out"
    status=${PIPESTATUS[0]}
    line=$(grep -aoE '^[0-9]+ passed, [0-9]+ failed' "$out" | tail -n 1)
    grep -aE '^(FAIL|  File ".*/test_[^/]*", line )' "$out" | head -n 12 | cut -c 1-500 | sed "s/^/$name: /" >>"$results.failures"
    grep -a '^skip ' "$out" | sed "s,^skip ,skipped $name/," >>"$results.skips"
    read -r passed _ failed _ <<<"$line"
    if [ -z "$line" ] || { [ $((passed + failed)) = 0 ] && ! grep -aq '^skip ' "$out"; }; then
        broken "$name"
    else
        count "$name" "$passed" "$failed"
        # A sanitizer can fail a program after its last test.
        [ "$status" = 0 ] || [ "$failed" -gt 0 ] || broken "$name"
    fi
    rm -f "$out"
}

# suite NAME COMMAND...: the same in a network namespace.
suite() { online "$1" "${isolated[@]}" "${@:2}"; }

# meson_suite FOLDER NAME MESON-OPTIONS...: each program counts as one test.
meson_suite() {
    local dir=$1 name=$2; shift 2
    suite "$name" python3 tests/runner/meson_suite.py "$dir" "$name" --timeout-multiplier $patience "$@"
}
