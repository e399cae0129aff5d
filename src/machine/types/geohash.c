/* geohash.c: geohash encoding, distances and search cells. See geohash.h. */
#include "types/geohash.h"

#include "types/trig.h"

#include "base/assert.h"

#include <float.h>
#include <math.h>
#include <stddef.h>

/* Otherwise steps would be rounded twice. */
static_assert(FLT_EVAL_METHOD == 0, "distances need arithmetic of doubles");

#define LEVEL_MAX    26u /* bits of a column or row */
#define RADIAN       (M_PI / 180.0)
#define EARTH_RADIUS 6372797.560856 /* metres */
#define MAP_RADIUS   20037726.37    /* metres: half the equator on the map */

/* ---- scores -------------------------------------------------------------------------------------- */

/* The column takes the odd bits, the row the even ones. */
static uint64_t spread(uint64_t v)
{
    v = (v | v << 16) & 0x0000ffff0000ffff;
    v = (v | v << 8) & 0x00ff00ff00ff00ff;
    v = (v | v << 4) & 0x0f0f0f0f0f0f0f0f;
    v = (v | v << 2) & 0x3333333333333333;
    return (v | v << 1) & 0x5555555555555555;
}

static uint32_t gather(uint64_t v)
{
    v &= 0x5555555555555555;
    v = (v | v >> 1) & 0x3333333333333333;
    v = (v | v >> 2) & 0x0f0f0f0f0f0f0f0f;
    v = (v | v >> 4) & 0x00ff00ff00ff00ff;
    v = (v | v >> 8) & 0x0000ffff0000ffff;
    return (uint32_t)(v | v >> 16);
}

static uint64_t join(uint32_t column, uint32_t row)
{
    return spread(column) << 1 | spread(row);
}

/* The cell of a grid with 2^level cells from -max to max. The greatest value has a cell of its own behind them, as in
 * Redis. */
static uint32_t cell_of(double v, double max, uint32_t level)
{
    return (uint32_t)((v + max) / (max + max) * (double)(1u << level));
}

static double edge_of(uint32_t cell, double max, uint32_t level)
{
    return -max + cell * 1.0 / (double)(1u << level) * (max + max);
}

static double middle_of(uint32_t cell, double max)
{
    double v = (edge_of(cell, max, LEVEL_MAX) + edge_of(cell + 1, max, LEVEL_MAX)) / 2;

    return v > max ? max : v < -max ? -max : v;
}

/* Any double, in the way of the processors that most Redis servers run on. */
static uint64_t bits_of(double score)
{
    if (score >= 0x1p63)
        return score < 0x1p64 ? (uint64_t)score : 0;
    return score > -0x1p63 ? (uint64_t)(int64_t)score : 1ull << 63;
}

bool hf_place_is_valid(const struct hf_place *place)
{
    return fabs(place->longitude) <= HF_LONGITUDE_MAX && fabs(place->latitude) <= HF_LATITUDE_MAX;
}

double hf_place_score(const struct hf_place *place)
{
    return (double)join(cell_of(place->longitude, HF_LONGITUDE_MAX, LEVEL_MAX),
                        cell_of(place->latitude, HF_LATITUDE_MAX, LEVEL_MAX));
}

struct hf_place hf_place_of(double score)
{
    uint64_t bits = bits_of(score);

    return (struct hf_place){middle_of(gather(bits >> 1), HF_LONGITUDE_MAX), middle_of(gather(bits), HF_LATITUDE_MAX)};
}

int64_t hf_place_hash(double score)
{
    return score < 0x1p63 ? (int64_t)bits_of(score) : INT64_MIN;
}

void hf_place_text(char text[12], double score)
{
    static const char letters[] = "0123456789bcdefghjkmnpqrstuvwxyz";
    struct hf_place place = hf_place_of(score);
    /* The grid of others goes from pole to pole. */
    uint64_t bits = join(cell_of(place.longitude, 180, LEVEL_MAX), cell_of(place.latitude, 90, LEVEL_MAX));

    for (uint32_t i = 0; i < 10; i++)
        text[i] = letters[bits >> (2 * LEVEL_MAX - 5 * (i + 1)) & 31];
    text[10] = '0'; /* two bits are left, which Redis does not show */
    text[11] = 0;
}

/* ---- distances ----------------------------------------------------------------------------------- */

static double rows_apart(const struct hf_place *a, const struct hf_place *b)
{
    return EARTH_RADIUS * fabs(b->latitude * RADIAN - a->latitude * RADIAN);
}

double hf_distance(const struct hf_place *a, const struct hf_place *b)
{
    double v = hf_sin((b->longitude * RADIAN - a->longitude * RADIAN) / 2), u, root;

    if (v == 0)
        return rows_apart(a, b);
    u = hf_sin((b->latitude * RADIAN - a->latitude * RADIAN) / 2);
    root = sqrt(u * u + hf_cos(a->latitude * RADIAN) * hf_cos(b->latitude * RADIAN) * v * v);
    return 2.0 * EARTH_RADIUS * hf_asin(root < 1 ? root : 1);
}

bool hf_area_has(const struct hf_area *area, const struct hf_place *place, double *distance)
{
    struct hf_place beside = {area->center.longitude, place->latitude};

    if (area->is_box &&
        (rows_apart(place, &area->center) > area->height / 2 || hf_distance(place, &beside) > area->width / 2))
        return false;
    *distance = hf_distance(&area->center, place);
    return area->is_box || *distance <= area->width;
}

/* ---- which cells matter -------------------------------------------------------------------------- */

/* How far an area goes from its center, in degrees. */
struct extent {
    double longitude, latitude;
};

/* Redis' own estimate. It decides about the size of the cells, which shows in the order of what is found. */
static struct extent guess_extent(const struct hf_area *area)
{
    double part = area->is_box ? 2 : 1, latitude = area->height / part / EARTH_RADIUS / RADIAN;

    return (struct extent){area->width / part / EARTH_RADIUS /
                               hf_cos((fabs(area->center.latitude) + latitude) * RADIAN) / RADIAN,
                           latitude};
}

/* At least the true one, and 180 degrees of longitude for all. Redis misses places near the poles. */
static struct extent find_extent(const struct hf_area *area)
{
    double part = area->is_box ? 2 : 1, latitude = area->height / part / EARTH_RADIUS / RADIAN + 1e-9;
    double top = fmin(fabs(area->center.latitude) + latitude, HF_LATITUDE_MAX);
    double half = hf_sin(fmin(area->width / part / EARTH_RADIUS, M_PI) / 2) / hf_cos(top * RADIAN);

    return (struct extent){half < 1 ? 2 * hf_asin(half) / RADIAN + 1e-9 : 180, latitude};
}

/* The finest grid in which the cell of the center and those around it are likely to cover the area. */
static uint32_t guess_level(const struct hf_area *area)
{
    double size =
        area->is_box ? sqrt(area->width / 2 * (area->width / 2) + area->height / 2 * (area->height / 2)) : area->width;
    int level = -1;

    if (size == 0)
        return HF_CELL_LEVEL_MAX;
    for (; size < MAP_RADIUS && level < 64; level++)
        size *= 2;
    level -= fabs(area->center.latitude) > 80 ? 2 : fabs(area->center.latitude) > 66 ? 1 : 0;
    return level < 1 ? 1 : (level > (int)HF_CELL_LEVEL_MAX) ? HF_CELL_LEVEL_MAX : (uint32_t)level;
}

/* Of a place; the greatest value is taken into the last cell here. */
static uint32_t cell_in(double v, double max, uint32_t level)
{
    uint32_t cell = cell_of(v, max, level), last = (1u << level) - 1;

    return cell < last ? cell : last;
}

/* The next cell in a direction; the last one is beside the first. */
static uint32_t move(uint32_t cell, int by, uint32_t level)
{
    return by == 0 ? cell : (cell + (uint32_t)by) & ((1u << level) - 1);
}

/* Redis' test of its guess, by the outer edges of the cells around the center's. */
static bool is_guess_good(const struct hf_place *center, uint32_t column, uint32_t row, uint32_t level,
                          const struct extent *e)
{
    return edge_of(move(row, 1, level) + 1, HF_LATITUDE_MAX, level) >= center->latitude + e->latitude &&
           edge_of(move(row, -1, level), HF_LATITUDE_MAX, level) <= center->latitude - e->latitude &&
           edge_of(move(column, 1, level) + 1, HF_LONGITUDE_MAX, level) >= center->longitude + e->longitude &&
           edge_of(move(column, -1, level), HF_LONGITUDE_MAX, level) <= center->longitude - e->longitude;
}

/* The cell of a center, and how far the area goes beyond its edges, in degrees: not at all when below 0. */
struct grid {
    uint32_t level, column, row;
    double west, east, south, north;
};

static struct grid grid_of(const struct hf_place *center, uint32_t level, const struct extent *e)
{
    HF_ASSERT(level >= 1 && level <= HF_CELL_LEVEL_MAX);
    struct grid g = {.level = level,
                     .column = cell_in(center->longitude, HF_LONGITUDE_MAX, level),
                     .row = cell_in(center->latitude, HF_LATITUDE_MAX, level)};

    g.west = edge_of(g.column, HF_LONGITUDE_MAX, level) - (center->longitude - e->longitude);
    g.east = center->longitude + e->longitude - edge_of(g.column + 1, HF_LONGITUDE_MAX, level);
    g.south = edge_of(g.row, HF_LATITUDE_MAX, level) - fmax(center->latitude - e->latitude, -HF_LATITUDE_MAX);
    g.north = fmin(center->latitude + e->latitude, HF_LATITUDE_MAX) - edge_of(g.row + 1, HF_LATITUDE_MAX, level);
    return g;
}

static bool is_covered(const struct grid *g)
{
    double width = 2 * HF_LONGITUDE_MAX / (1u << g->level), height = 2 * HF_LATITUDE_MAX / (1u << g->level);

    return g->level == 1 || (fmax(g->west, g->east) <= width && fmax(g->south, g->north) <= height);
}

/* Whether anything of the area is there. The coarsest grid has four cells, which are all looked at. */
static bool is_needed(const struct grid *g, int column, int row)
{
    return g->level == 1 || ((column == 0 || (column < 0 ? g->west : g->east) >= 0) &&
                             (row == 0 || (row < 0 ? g->south : g->north) >= 0));
}

static struct grid choose_grid(const struct hf_area *area)
{
    const struct hf_place *center = &area->center;
    struct extent e = find_extent(area), guess;
    uint32_t level = guess_level(area);
    struct grid g;

    if (level > 1) {
        guess = guess_extent(area);
        if (!is_guess_good(center, cell_in(center->longitude, HF_LONGITUDE_MAX, level),
                           cell_in(center->latitude, HF_LATITUDE_MAX, level), level, &guess))
            level--;
    }
    for (g = grid_of(center, level, &e); !is_covered(&g); g = grid_of(center, --level, &e))
        continue;
    return g;
}

/* With the last ones come the cells of the greatest values. */
static uint32_t add_cells(struct hf_cell *cells, uint32_t n, uint32_t level, uint32_t column, uint32_t row)
{
    uint32_t last = (1u << level) - 1;

    for (uint32_t x = column; x == column || (column == last && x == last + 1); x++) {
        for (uint32_t y = row; y == row || (row == last && y == last + 1); y++) {
            uint32_t i = 0;

            /* In the coarsest grid, one cell is on several sides. */
            while (i < n && (cells[i].column != x || cells[i].row != y))
                i++;
            if (i == n)
                cells[n++] = (struct hf_cell){level, x, y};
        }
    }
    return n;
}

uint32_t hf_area_cells(const struct hf_area *area, struct hf_cell cells[HF_CELLS_MAX])
{
    /* In Redis' order. */
    static const int8_t around[][2] = {{0, 0}, {0, 1}, {0, -1}, {1, 0}, {-1, 0}, {1, 1}, {-1, 1}, {1, -1}, {-1, -1}};
    struct grid g = choose_grid(area);
    uint32_t n = 0;

    for (size_t i = 0; i < sizeof around / sizeof around[0]; i++)
        if (is_needed(&g, around[i][0], around[i][1]))
            n = add_cells(cells, n, g.level, move(g.column, around[i][0], g.level), move(g.row, around[i][1], g.level));
    return n;
}

/* ---- cells --------------------------------------------------------------------------------------- */

/* No level is the finest one: doubles have no room for the odd ones of its scores behind longitude 180. */
static_assert(HF_CELL_LEVEL_MAX < LEVEL_MAX, "scores of cells are multiples of 4");

struct hf_score_range hf_cell_scores(const struct hf_cell *cell)
{
    uint64_t bits = join(cell->column, cell->row);
    uint32_t shift = 2 * (LEVEL_MAX - cell->level);

    return (struct hf_score_range){(double)(bits << shift), (double)((bits + 1) << shift)};
}

uint32_t hf_cell_parts(const struct hf_cell *cell, const struct hf_area *area, struct hf_cell parts[4])
{
    uint32_t level = cell->level + 1, n = 0;
    double width = 2 * HF_LONGITUDE_MAX / (1u << level), height = 2 * HF_LATITUDE_MAX / (1u << level);
    struct extent e = find_extent(area);

    for (uint32_t i = 0; i < 4; i++) {
        struct hf_cell part = {level, 2 * cell->column + i / 2, 2 * cell->row + i % 2};
        double middle = edge_of(part.column, HF_LONGITUDE_MAX, level) + width / 2;
        double south = edge_of(part.row, HF_LATITUDE_MAX, level);

        if (fabs(remainder(middle - area->center.longitude, 360)) <= width / 2 + e.longitude &&
            south <= area->center.latitude + e.latitude && south + height >= area->center.latitude - e.latitude)
            parts[n++] = part;
    }
    return n;
}

struct hf_cell hf_cell_at(const struct hf_place *place, uint32_t level, double *distance)
{
    struct hf_cell cell = {level, cell_in(place->longitude, HF_LONGITUDE_MAX, level),
                           cell_in(place->latitude, HF_LATITUDE_MAX, level)};

    *distance = 0;
    for (uint32_t i = 0; i < 4; i++) {
        struct hf_place corner = {edge_of(cell.column + i / 2, HF_LONGITUDE_MAX, level),
                                  edge_of(cell.row + i % 2, HF_LATITUDE_MAX, level)};

        *distance = fmax(*distance, hf_distance(place, &corner) + 1e-3);
    }
    return cell;
}
