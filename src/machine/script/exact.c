/* exact.c: reproducible exp, log and pow (exact.h). Numbers are double-doubles: the second double holds the rounding
 * error of the first, for about 106 bits. Sums and products follow Dekker (1971). Operations must not be fused or
 * reordered (-ffp-contract=off). */
#include "script/exact.h"

#include <math.h>

struct pair {
    double high, low;
};

static const struct pair ln_2 = {0x1.62e42fefa39efp-1, 0x1.abc9e3b39803fp-56};
static const struct pair ln_10 = {0x1.26bb1bbb55516p+1, -0x1.f48ad494ea3e9p-53};

#define HALVINGS     8  /* of the exponent, before its series */
#define EXP_TERMS    10 /* (ln 2 / 2^9)^11 / 11! is below 2^-120 */
#define WHOLE_MAX    64 /* powers up to here are products */
#define LOG_TERMS    12
#define EXPONENT_MAX 1100.0

/* 1 / 0!, 1 / 1! and so on. */
static const struct pair factors[EXP_TERMS + 1] = {{0x1.0000000000000p+0, 0x0.0p+0},
                                                   {0x1.0000000000000p+0, 0x0.0p+0},
                                                   {0x1.0000000000000p-1, 0x0.0p+0},
                                                   {0x1.5555555555555p-3, 0x1.5555555555555p-57},
                                                   {0x1.5555555555555p-5, 0x1.5555555555555p-59},
                                                   {0x1.1111111111111p-7, 0x1.1111111111111p-63},
                                                   {0x1.6c16c16c16c17p-10, -0x1.f49f49f49f49fp-65},
                                                   {0x1.a01a01a01a01ap-13, 0x1.a01a01a01a01ap-73},
                                                   {0x1.a01a01a01a01ap-16, 0x1.a01a01a01a01ap-76},
                                                   {0x1.71de3a556c734p-19, -0x1.c154f8ddc6c00p-73},
                                                   {0x1.27e4fb7789f5cp-22, 0x1.cbbc05b4fa99ap-76}};

/* ---- pairs ----------------------------------------------------------------------------------------- */

static struct pair sum_of(double a, double b)
{
    double sum = a + b, part = sum - a;

    return (struct pair){sum, (a - (sum - part)) + (b - part)};
}

static struct pair product_of(double a, double b)
{
    double split = 134217729, ca = split * a, cb = split * b; /* 2^27 + 1 */
    double ah = ca - (ca - a), al = a - ah, bh = cb - (cb - b), bl = b - bh, product = a * b;

    return (struct pair){product, ((ah * bh - product) + ah * bl + al * bh) + al * bl};
}

static struct pair add(struct pair a, struct pair b)
{
    struct pair high = sum_of(a.high, b.high), low = sum_of(a.low, b.low);

    high = sum_of(high.high, high.low + low.high);
    return sum_of(high.high, high.low + low.low);
}

static struct pair multiply(struct pair a, struct pair b)
{
    struct pair p = product_of(a.high, b.high);

    return sum_of(p.high, p.low + (a.high * b.low + a.low * b.high));
}

static struct pair divide(struct pair a, struct pair b)
{
    struct pair quotient = {a.high / b.high, 0};
    struct pair back = multiply(quotient, b);
    struct pair rest = add(a, (struct pair){-back.high, -back.low});

    return sum_of(quotient.high, rest.high / b.high);
}

/* ---- functions ------------------------------------------------------------------------------------- */

/* e^x as *exponent powers of two and a number near 1. */
static struct pair exp_of(struct pair x, int *exponent)
{
    double n = floor(x.high / ln_2.high + 0.5);
    struct pair whole = multiply((struct pair){n, 0}, ln_2), part, sum = factors[EXP_TERMS];

    *exponent = (int)n;
    part = add(x, (struct pair){-whole.high, -whole.low});
    part.high *= 1.0 / (1 << HALVINGS);
    part.low *= 1.0 / (1 << HALVINGS);
    for (int i = EXP_TERMS - 1; i >= 0; i--)
        sum = add(multiply(sum, part), factors[i]);
    for (int i = 0; i < HALVINGS; i++)
        sum = multiply(sum, sum);
    return sum;
}

/* Of a number above 0: its series, and one step of Newton's method. */
static struct pair log_of(double x)
{
    int exponent, ignored;
    double m = frexp(x, &exponent), s, square, series = 0;
    struct pair near, back;

    if (m < 0.7071067811865476) {
        m *= 2;
        exponent--;
    }
    s = (m - 1) / (m + 1);
    square = s * s;
    for (int i = LOG_TERMS; i >= 0; i--)
        series = series * square + 1.0 / (2 * i + 1);
    near = (struct pair){2 * s * series, 0};
    /* ln m = near + (m e^-near - 1), but for the square of the latter */
    back = exp_of((struct pair){-near.high, 0}, &ignored);
    back = multiply((struct pair){ldexp(m, ignored), 0}, back);
    back = add(back, (struct pair){-1, 0});
    near = add(near, back);
    return add(multiply((struct pair){exponent, 0}, ln_2), near);
}

static double round_up(struct pair x, int exponent)
{
    return ldexp(x.high + x.low, exponent);
}

double exact_exp(double x)
{
    int exponent;
    struct pair result;

    if (isnan(x) || fabs(x) > EXPONENT_MAX)
        return isnan(x) ? x : x > 0 ? INFINITY : 0;
    result = exp_of((struct pair){x, 0}, &exponent);
    return round_up(result, exponent);
}

static bool has_log(double x, double *special)
{
    *special = x == 0 ? -INFINITY : x < 0 ? NAN : x;
    return x > 0 && !isinf(x);
}

double exact_log(double x)
{
    double special;

    return has_log(x, &special) ? log_of(x).high : special;
}

double exact_log10(double x)
{
    double special;

    return has_log(x, &special) ? divide(log_of(x), ln_10).high : special;
}

/* What C defines for numbers at the edges. False: *result is that. */
static bool has_power(double x, double y, double *result)
{
    bool is_whole = isinf(y) || floor(y) == y;
    bool is_odd = is_whole && fabs(y) < 0x1p53 && fmod(y, 2) != 0;

    if (y == 0 || x == 1)
        *result = 1;
    else if (x == -1 && is_whole)
        *result = is_odd ? -1 : 1;
    else if (isnan(x) || isnan(y))
        *result = NAN;
    else if (isinf(y))
        *result = fabs(x) == 1 ? 1 : (fabs(x) > 1) == (y > 0) ? INFINITY : 0;
    else if (x == 0 || isinf(x))
        *result = copysign((x == 0) == (y > 0) ? 0 : INFINITY, is_odd ? x : 1);
    else if (x < 0 && !is_whole)
        *result = NAN;
    else
        return true;
    return false;
}

/* n > 0 */
static double multiply_up(double x, unsigned n)
{
    struct pair square = {x, 0}, product = {1, 0};

    for (; n != 0; n /= 2) {
        if (n % 2 != 0)
            product = multiply(product, square);
        if (n > 1)
            square = multiply(square, square);
    }
    return product.high;
}

double exact_pow(double x, double y)
{
    double sign = x < 0 && fmod(y, 2) != 0 ? -1 : 1, result;
    struct pair power;
    int exponent;

    if (!has_power(x, y, &result))
        return result;
    if (y > 0 && y <= WHOLE_MAX && floor(y) == y && fabs(x) > 1e-4 && fabs(x) < 1e4)
        return multiply_up(x, (unsigned)y);
    power = log_of(fabs(x));
    if (fabs(power.high * y) > EXPONENT_MAX)
        return sign * (power.high * y > 0 ? INFINITY : 0);
    power = exp_of(multiply(power, (struct pair){y, 0}), &exponent);
    return sign * round_up(power, exponent);
}
