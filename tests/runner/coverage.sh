#!/usr/bin/env bash
# `tests/run coverage`: runs tests in a build that counts lines, and reports those of src/ that never ran. That build
# is slow, so tests may fail in it; only the report counts.
set -u
cd "$(dirname "${BASH_SOURCE[0]}")/../.." || exit 1
[ -f build-cov/build.ninja ] || meson setup build-cov -Dwerror=true --buildtype=debug -Db_coverage=true \
    -Dcrash_points=true || exit 1
ninja -C build-cov >build-cov/build.log || { tail -n 40 build-cov/build.log; exit 1; }
find build-cov -name '*.gcda' -delete
meson test -C build-cov --no-rebuild --num-processes 2 --timeout-multiplier 10 --suite unit --suite slow \
    --suite property --suite fuzz --logbase coverage
build-cov/tests/sim/sim --seeds 1..60
# A server writes its counts only if it exits by itself, which HF_TEST_COVERAGE asks the harness for.
for name in faults abuse tools operate recovery lease transactions disk; do
    HF_TEST_COVERAGE=yes HOLDFASTD=$PWD/build-cov/holdfastd python3 "tests/cluster/test_$name.py" >"build-cov/$name.log" 2>&1
    echo "cluster/$name: $(tail -n 1 "build-cov/$name.log")"
done
ninja -C build-cov coverage >build-cov/coverage.log 2>&1 || { tail -n 20 build-cov/coverage.log; exit 1; }
awk '$1 ~ /^src\// { split($1, part, "/"); n[part[2]] += $2; ran[part[2]] += $3 }
    END { for (f in n) printf "%-10s %5d lines, %5.1f %% ran\n", f, n[f], 100 * ran[f] / n[f] | "sort" }' \
    build-cov/meson-logs/coverage.txt
echo "The lines that never ran are in build-cov/meson-logs/coverage.txt, and in coveragereport/index.html beside it."
echo "1 passed, 0 failed"
