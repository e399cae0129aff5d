/* libc.c: replaces C library functions for Lua, using the linker option --wrap (meson.build). The math functions would
 * not return the same bits on every node, and the string functions take time that no instruction accounts for. The
 * replacements apply only while a script runs on the calling thread; other callers get the originals. */
#include "script/internal.h"

#include "script/exact.h"
#include "types/trig.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#define FUNCTION_STEPS    100u
#define BYTES_A_STEP      32u
#define DIGITS_MAX        64
#define LONG_NUMBER_STEPS 8u /* a digit, where there are more */
#define PI                0x1.921fb54442d18p+1
#define PI_REST           0x1.1a62633145c07p-53

static thread_local struct script_heap *running;

void count_for(struct script_heap *heap)
{
    running = heap;
}

int WRAP(strcoll)(const char *a, const char *b);
int REAL(strcoll)(const char *a, const char *b);
double WRAP(strtod)(const char *text, char **end);
double REAL(strtod)(const char *text, char **end);

/* Byte by byte, whatever the locale. */
int WRAP(strcoll)(const char *a, const char *b)
{
    if (!running)
        return REAL(strcoll)(a, b);
    running->work += strlen(a) / BYTES_A_STEP;
    return strcmp(a, b);
}

double WRAP(strtod)(const char *text, char **end)
{
    char *behind;
    double v = REAL(strtod)(text, &behind);

    if (running)
        running->work += (uint64_t)(behind - text) * (behind - text > DIGITS_MAX ? LONG_NUMBER_STEPS : 1);
    if (end)
        *end = behind;
    return v;
}

/* ---- angles ---------------------------------------------------------------------------------------- */

/* Within -pi and pi. */
static double turn_back(double x)
{
    double turns = floor(x / (2 * PI) + 0.5);
    double r = fabs(x) <= PI ? x : fma(turns, -2 * PI, x) - turns * (2 * PI_REST);

    return r > PI ? PI : r < -PI ? -PI : r;
}

static double sine(double x)
{
    return isfinite(x) ? hf_sin(turn_back(x)) : NAN;
}

static double cosine(double x)
{
    return isfinite(x) ? hf_cos(turn_back(x)) : NAN;
}

static double tangent(double x)
{
    return sine(x) / cosine(x);
}

static double arc_sine(double x)
{
    return fabs(x) <= 1 ? copysign(hf_asin(fabs(x)), x) : NAN;
}

static double arc_cosine(double x)
{
    return fabs(x) <= 1 ? PI / 2 - arc_sine(x) : NAN;
}

static double arc_tangent(double x)
{
    if (isnan(x) || fabs(x) > 1e16)
        return isnan(x) ? x : copysign(PI / 2, x);
    return fabs(x) > 1 ? copysign(PI / 2, x) - arc_sine(1 / x / sqrt(1 + 1 / (x * x))) : arc_sine(x / sqrt(1 + x * x));
}

static double arc_tangent_2(double y, double x)
{
    if (isnan(x) || isnan(y))
        return NAN;
    if (y == 0)
        return signbit(x) ? copysign(PI, y) : y;
    if (x == 0 || (isinf(y) && !isinf(x)))
        return copysign(PI / 2, y);
    if (isinf(x) && isinf(y))
        return copysign(x > 0 ? PI / 4 : 3 * PI / 4, y);
    return arc_tangent(y / x) + (x < 0 ? copysign(PI, y) : 0);
}

/* ---- hyperbolic functions -------------------------------------------------------------------------- */

static double hyperbolic_sine(double x)
{
    return fabs(x) < 1e-5 ? x + x * x * x / 6 : (exact_exp(x) - exact_exp(-x)) / 2;
}

static double hyperbolic_cosine(double x)
{
    return fix_nan((exact_exp(x) + exact_exp(-x)) / 2, -x, x);
}

static double hyperbolic_tangent(double x)
{
    return fabs(x) > 20 ? copysign(1, x) : hyperbolic_sine(x) / hyperbolic_cosine(x);
}

/* ---- in place of the library's --------------------------------------------------------------------- */

#define REPLACE(name, own)                                                                                             \
    double WRAP(name)(double x);                                                                                       \
    double REAL(name)(double x);                                                                                       \
    double WRAP(name)(double x)                                                                                        \
    {                                                                                                                  \
        if (!running)                                                                                                  \
            return REAL(name)(x);                                                                                      \
        running->work += FUNCTION_STEPS;                                                                               \
        return own(x);                                                                                                 \
    }
#define REPLACE_2(name, own)                                                                                           \
    double WRAP(name)(double x, double y);                                                                             \
    double REAL(name)(double x, double y);                                                                             \
    double WRAP(name)(double x, double y)                                                                              \
    {                                                                                                                  \
        if (!running)                                                                                                  \
            return REAL(name)(x, y);                                                                                   \
        running->work += FUNCTION_STEPS;                                                                               \
        return own(x, y);                                                                                              \
    }

REPLACE(exp, exact_exp)
REPLACE(log, exact_log)
REPLACE(log10, exact_log10)
REPLACE_2(pow, exact_pow)
REPLACE(sin, sine)
REPLACE(cos, cosine)
REPLACE(tan, tangent)
REPLACE(asin, arc_sine)
REPLACE(acos, arc_cosine)
REPLACE(atan, arc_tangent)
REPLACE_2(atan2, arc_tangent_2)
REPLACE(sinh, hyperbolic_sine)
REPLACE(cosh, hyperbolic_cosine)
REPLACE(tanh, hyperbolic_tangent)
