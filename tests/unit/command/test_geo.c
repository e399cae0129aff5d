/* test_geo.c: positions and distances are bit-identical on all platforms, and a search misses no position. */
#include "suites.h"

#include "base/util.h"
#include "types/geohash.h"
#include "types/trig.h"

#include <math.h>

/* The exact results, rounded. */
static const struct {
    double angle, sine, cosine, number, arc;
} exact[] = {
    {0, 0, 0x1p+0, 0, 0},
    {0x1.56e1fc2f8f359p-997, 0x1.56e1fc2f8f359p-997, 0x1p+0, 0x1.56e1fc2f8f359p-997, 0x1.56e1fc2f8f359p-997},
    {0x1p-27, 0x1p-27, 0x1p+0, 0x1p-27, 0x1p-27},
    {0x1.4f8b588e368f1p-17, 0x1.4f8b588e1e8a2p-17, 0x1.ffffffff920c8p-1, 0x1.4f8b588e368f1p-17, 0x1.4f8b588e4e94p-17},
    {0x1.0624dd2f1a9fcp-10, 0x1.0624da5218a62p-10, 0x1.ffffef390876cp-1, 0x1.0624dd2f1a9fcp-10, 0x1.0624e00c1cb16p-10},
    {0x1p-2, 0x1.faaeed4f31577p-3, 0x1.f01549f7deea1p-1, 0x1.ff2e48e8a71dep-5, 0x1.ff835bbc09acap-5},
    {0x1.921fb54442d18p-1, 0x1.6a09e667f3bccp-1, 0x1.6a09e667f3bcdp-1, 0x1.0068db8bac711p-4, 0x1.0093ce1fd5c83p-4},
    {0x1.921fb54442d19p-1, 0x1.6a09e667f3bcdp-1, 0x1.6a09e667f3bccp-1, 0x1p-2, 0x1.02be9ce0b87cdp-2},
    {0x1p+0, 0x1.aed548f090ceep-1, 0x1.14a280fb5068cp-1, 0x1.ffffffffffffep-2, 0x1.0c152382d7364p-1},
    {0x1.7c031862362b8p+0, 0x1.fe175fa29281p-1, 0x1.61593b3e09a33p-4, 0x1p-1, 0x1.0c152382d7366p-1},
    {0x1.921fb54442d18p+0, 0x1p+0, 0x1.1a62633145c07p-54, 0x1.3333333333333p-1, 0x1.4978fa3269ee1p-1},
    {0x1p+1, 0x1.d18f6ead1b446p-1, -0x1.aa22657537205p-2, 0x1.ccccccccccccdp-1, 0x1.1ea93705fa172p+0},
    {0x1.8p+1, 0x1.210386db6d55bp-3, -0x1.fae04be85e5d2p-1, 0x1.fffffffffffffp-1, 0x1.921fb50442d18p+0},
    {0x1.921fb54442d18p+1, 0x1.1a62633145c07p-53, -0x1p+0, 0x1p+0, 0x1.921fb54442d18p+0},
};

START_TEST(test_sines_are_rounded_correctly)
{
    for (size_t i = 0; i < sizeof(exact) / sizeof(exact[0]); i++) {
        ck_assert_msg(hf_sin(exact[i].angle) == exact[i].sine, "sin %a", exact[i].angle);
        ck_assert_msg(hf_sin(-exact[i].angle) == -exact[i].sine, "sin -%a", exact[i].angle);
        ck_assert_msg(hf_cos(exact[i].angle) == exact[i].cosine, "cos %a", exact[i].angle);
        ck_assert_msg(hf_cos(-exact[i].angle) == exact[i].cosine, "cos -%a", exact[i].angle);
        ck_assert_msg(hf_asin(exact[i].number) == exact[i].arc, "asin %a", exact[i].number);
    }
}
END_TEST

/* Down to nothing and up to max, each size as likely as any other. */
static double some_length(struct hf_prng *p, double max)
{
    return ldexp(max, -(int)hf_prng_below(p, 30)) * (double)hf_prng_below(p, 1000) / 999;
}

static struct hf_place some_place(struct hf_prng *p)
{
    struct hf_place place = {some_length(p, HF_LONGITUDE_MAX), some_length(p, HF_LATITUDE_MAX)};

    /* Many near the date line and the poles. */
    if (hf_prng_next(p) & 1)
        place = (struct hf_place){HF_LONGITUDE_MAX - place.longitude, HF_LATITUDE_MAX - place.latitude};
    if (hf_prng_next(p) & 1)
        place.longitude = -place.longitude;
    if (hf_prng_next(p) & 1)
        place.latitude = -place.latitude;
    return place;
}

static bool has_score(const struct hf_cell *cell, double score)
{
    struct hf_score_range scores = hf_cell_scores(cell);

    return score >= scores.min && score < scores.end;
}

/* How many of the finest cells that a search gets to have this score. */
static uint32_t count_parts(const struct hf_area *area, const struct hf_cell *cells, uint32_t n_cells, double score)
{
    struct hf_cell parts[4];
    uint32_t n = 0;

    for (uint32_t i = 0; i < n_cells; i++) {
        if (!has_score(&cells[i], score))
            continue;
        n += cells[i].level == HF_CELL_LEVEL_MAX
                 ? 1
                 : count_parts(area, parts, hf_cell_parts(&cells[i], area, parts), score);
    }
    return n;
}

START_TEST(test_cells_have_all_of_an_area)
{
    struct hf_cell cells[HF_CELLS_MAX];
    struct hf_prng p;
    uint32_t n_within = 0;

    hf_prng_seed(&p, 1);
    for (int i = 0; i < 20000; i++) {
        struct hf_area area = {.center = some_place(&p), .is_box = hf_prng_next(&p) & 1};
        uint32_t n_cells;

        area.width = some_length(&p, 3e7);
        area.height = area.is_box ? some_length(&p, 3e7) : area.width;
        n_cells = hf_area_cells(&area, cells);
        for (int k = 0; k < 20; k++) {
            struct hf_place place = some_place(&p);
            double score, distance;
            uint32_t n;

            if (k % 2) /* near the center */
                place = (struct hf_place){area.center.longitude + place.longitude / 1000,
                                          area.center.latitude + place.latitude / 1000};
            if (!hf_place_is_valid(&place))
                continue;
            score = hf_place_score(&place);
            place = hf_place_of(score);
            n = count_parts(&area, cells, n_cells, score);
            if (!hf_area_has(&area, &place, &distance)) {
                ck_assert_uint_le(n, 1);
                continue;
            }
            n_within++;
            ck_assert_msg(n == 1, "%.17g %.17g is %u times in the cells of %s %.17g %.17g, %g by %g", place.longitude,
                          place.latitude, n, area.is_box ? "box" : "circle", area.center.longitude,
                          area.center.latitude, area.width, area.height);
        }
    }
    ck_assert_uint_gt(n_within, 10000);
}
END_TEST

START_TEST(test_nothing_in_a_cell_is_farther_away_than_it_says)
{
    struct hf_prng p;

    hf_prng_seed(&p, 2);
    for (int i = 0; i < 20000; i++) {
        struct hf_place center = some_place(&p), place;
        double distance;
        struct hf_cell cell = hf_cell_at(&center, 2 + (uint32_t)hf_prng_below(&p, HF_CELL_LEVEL_MAX - 1), &distance);
        struct hf_score_range scores = hf_cell_scores(&cell);

        place = hf_place_of(scores.min + (double)hf_prng_below(&p, (uint64_t)(scores.end - scores.min)));
        ck_assert_msg(hf_distance(&center, &place) <= distance, "%.17g %.17g, level %u", center.longitude,
                      center.latitude, cell.level);
    }
}
END_TEST

Suite *suite_geo(void)
{
    Suite *s = suite_create("geo");
    TCase *tc = tcase_create("geo");

    tcase_add_test(tc, test_sines_are_rounded_correctly);
    tcase_add_test(tc, test_cells_have_all_of_an_area);
    tcase_add_test(tc, test_nothing_in_a_cell_is_farther_away_than_it_says);
    suite_add_tcase(s, tc);
    return s;
}
