/* trig.c: reproducible trigonometry (trig.h). Angles and results are fixed-point numbers in units of 2^-64 or 2^-124.
 * Each function is a power series, truncated where the terms fall below that unit. */
#include "types/trig.h"

#include <math.h>
#include <stdint.h>

__extension__ typedef unsigned __int128 wide;
__extension__ typedef __int128 signed_wide;

#define ANGLE_BITS 124 /* behind the point of an angle up to pi */
#define PI         ((wide)0x3243f6a8885a308d << 64 | 0x313198a2e0370734)

/* Below this one x - x^3 / 6 is x, rounded. */
#define TINY 0x1p-27

/* Both numbers and the result in units of 2^-64. */
static inline uint64_t multiply(uint64_t a, uint64_t b)
{
    return (uint64_t)((wide)a * b >> 64);
}

static inline uint64_t square_angle(wide angle)
{
    uint64_t x = (uint64_t)(angle >> (ANGLE_BITS - 64));

    return multiply(x, x);
}

/* For 0 to pi / 4. */
static double sine_of(wide angle)
{
    /* 1 / 3!, 1 / 5! and so on. */
    static const uint64_t factors[] = {UINT64_MAX / 6,
                                       UINT64_MAX / 120,
                                       UINT64_MAX / 5040,
                                       UINT64_MAX / 362880,
                                       UINT64_MAX / 39916800,
                                       UINT64_MAX / 6227020800,
                                       UINT64_MAX / 1307674368000,
                                       UINT64_MAX / 355687428096000,
                                       UINT64_MAX / 121645100408832000};
    int n = sizeof factors / sizeof factors[0], shift = 0;
    uint64_t square = square_angle(angle), sum = factors[n - 1], x;

    if (angle == 0)
        return 0;
    for (int i = n - 2; i >= 0; i--)
        sum = factors[i] - multiply(square, sum);
    /* The angle may be small, so that its first 64 bits that are not zero count. */
    shift = angle >> 64 ? __builtin_clzll((uint64_t)(angle >> 64)) : 64 + __builtin_clzll((uint64_t)angle);
    x = (uint64_t)(angle << shift >> 64);
    return ldexp((double)(((wide)x << 64) - (wide)x * multiply(square, sum)), -shift - ANGLE_BITS);
}

static double cosine_of(wide angle)
{
    /* 1 / 2!, 1 / 4! and so on. */
    static const uint64_t factors[] = {UINT64_MAX / 2,
                                       UINT64_MAX / 24,
                                       UINT64_MAX / 720,
                                       UINT64_MAX / 40320,
                                       UINT64_MAX / 3628800,
                                       UINT64_MAX / 479001600,
                                       UINT64_MAX / 87178291200,
                                       UINT64_MAX / 20922789888000,
                                       UINT64_MAX / 6402373705728000,
                                       UINT64_MAX / 2432902008176640000};
    int n = sizeof factors / sizeof factors[0];
    uint64_t square = square_angle(angle), sum = factors[n - 1];

    for (int i = n - 2; i >= 0; i--)
        sum = factors[i] - multiply(square, sum);
    return (double)(((wide)1 << 64) - multiply(square, sum)) * 0x1p-64;
}

static wide angle_of(double x)
{
    /* Two steps, since no double holds all bits of a wide number; what stands behind them is less than TINY's last. */
    double whole = x * 0x1p62;
    uint64_t high = (uint64_t)whole;

    return ((wide)high << (ANGLE_BITS - 62)) + (uint64_t)((whole - (double)high) * 0x1p62);
}

double hf_sin(double x)
{
    wide angle;

    if (fabs(x) < TINY)
        return x;
    angle = angle_of(fabs(x));
    angle = angle > PI / 2 ? PI - angle : angle;
    return copysign(angle > PI / 4 ? cosine_of(PI / 2 - angle) : sine_of(angle), x);
}

double hf_cos(double x)
{
    wide angle = angle_of(fabs(x));
    double sign = angle > PI / 2 ? -1 : 1;

    angle = angle > PI / 2 ? PI - angle : angle;
    return sign * (angle > PI / 4 ? sine_of(PI / 2 - angle) : cosine_of(angle));
}

/* asin(x) / x - 1, of the square of x, up to 1 / 4. */
static uint64_t arc_of(uint64_t square)
{
    /* (2k)! / (4^k k!^2 (2k + 1)) from k = 1 on */
    static const uint64_t factors[] = {
        0x2aaaaaaaaaaaaaab, 0x1333333333333333, 0x0b6db6db6db6db6e, 0x07c71c71c71c71c7, 0x05ba2e8ba2e8ba2f,
        0x04713b13b13b13b1, 0x0393333333333333, 0x02f50f0f0f0f0f0f, 0x027fbca1af286bca, 0x0225de79e79e79e8,
        0x01df3bd37a6f4dea, 0x01a6863d70a3d70a, 0x01782dda12f684be, 0x0151ba308d3dcb09, 0x0131683bdef7bdef,
        0x0115ee9d45d1745d, 0x00fe57c7db6db6db, 0x00e9e954706eb3e4, 0x00d8137abd89d89e, 0x00c865bbfb063e70,
        0x00ba86f326be82fa, 0x00ae2fab77d55555, 0x00a32604a87bea36, 0x00993aac362f9783, 0x0090469ab8572d2d,
        0x0088295e2fd4b04d, 0x0080c7cb1e114df7, 0x007a0af9836449f7, 0x0073df7a96dba0bf, 0x006e34b9599f39b0};
    uint64_t sum = 0;

    /* Near places are the common case, and need few terms. */
    for (int i = square >> 56 ? sizeof factors / sizeof factors[0] : 8; i > 0; i--)
        sum = multiply(square, factors[i - 1] + sum);
    return sum;
}

/* The root of a number below 1 / 4. */
static uint64_t root_of(uint64_t square)
{
    double near = floor(sqrt((double)square * 0x1p-64) * 0x1p64);
    uint64_t root = (uint64_t)near;
    signed_wide rest = (signed_wide)(((wide)square << 64) - (wide)root * root);

    return square == 0 ? 0 : root + (uint64_t)(int64_t)((double)rest / (2 * near));
}

double hf_asin(double x)
{
    uint64_t square, root;
    int exponent;

    if (x < TINY)
        return x;
    if (x <= 0.5) {
        uint64_t whole = (uint64_t)(x * 0x1p64), bits = (uint64_t)(frexp(x, &exponent) * 0x1p63);

        return ldexp((double)(((wide)bits << 64) + (wide)bits * arc_of(multiply(whole, whole))), exponent - 127);
    }
    /* asin x = pi / 2 - 2 asin sqrt((1 - x) / 2) */
    square = (uint64_t)((1 - x) * 0x1p63);
    root = root_of(square);
    return (double)((uint64_t)(PI / 2 >> (ANGLE_BITS - 62)) - ((root + multiply(root, arc_of(square))) >> 1)) * 0x1p-62;
}
