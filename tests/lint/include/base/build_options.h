/* build_options.h: for checks that run without a build, in place of the header that src/common/base/meson.build
 * generates. */
#define HF_CHECK_INVARIANTS 0
#define HF_CRASH_POINTS     0
#define HF_SLOW_ASSERTS     0
