/* geohash.h: encodes geographic positions as sorted set scores, computes distances, and finds the score ranges near a
 * position.
 *
 * The earth is a grid of 2^26 by 2^26 cells. A score interleaves the bits of a cell's column and row, so positions with
 * a common prefix are close to each other. Pure; private to the folder.
 *
 * Commands store these results, so they must not depend on the compiler or the C library. The code uses only operations
 * that IEEE 754 defines exactly: sums, products, quotients and square roots of doubles, never fused (-ffp-contract in
 * meson.build). Sines come from trig.h. The operations and their order are those of Redis, so that the digits match. */
#ifndef HF_TYPES_GEOHASH_H
#define HF_TYPES_GEOHASH_H

#include <stdint.h>

#define HF_LONGITUDE_MAX 180.0
#define HF_LATITUDE_MAX  85.05112878 /* the latitude at which a Mercator map is square */

struct hf_place {
    double longitude, latitude; /* degrees */
};

/* A circle or a box around a position. */
struct hf_area {
    struct hf_place center;
    bool is_box;
    double width, height; /* metres, east-west and north-south; for a circle, both are the radius */
};

bool hf_place_is_valid(const struct hf_place *place);
double hf_place_score(const struct hf_place *place);
/* Decodes any score, even one that does not encode a position. The result is within the limits above. */
struct hf_place hf_place_of(double score);
/* Returns the score as an integer, for WITHHASH. */
int64_t hf_place_hash(double score);
/* Writes the standard geohash: eleven characters and a terminating zero. */
void hf_place_text(char text[12], double score);

/* Returns the distance in metres. */
double hf_distance(const struct hf_place *a, const struct hf_place *b);
/* Reports whether the position is within the area, and if so sets *distance to its distance from the center. */
bool hf_area_has(const struct hf_area *area, const struct hf_place *place, double *distance);

/* A cell of a coarser grid with 2^level columns and rows. */
struct hf_cell {
    uint32_t level, column, row;
};
#define HF_CELL_LEVEL_MAX 25u

/* A member is in the cell if min <= score < end. */
struct hf_score_range {
    double min, end;
};
struct hf_score_range hf_cell_scores(const struct hf_cell *cell);

/* Finds cells that cover an area, and returns their number: the cell of the center, and those of its eight neighbours
 * that are needed. Up to seven more are added at the date line and in the north, because positions with the maximum
 * longitude or latitude have separate cells. */
#define HF_CELLS_MAX 16u
uint32_t hf_area_cells(const struct hf_area *area, struct hf_cell cells[HF_CELLS_MAX]);
/* Finds the quarters of a cell that intersect the area, in score order. The cell's level must be below
 * HF_CELL_LEVEL_MAX. */
uint32_t hf_cell_parts(const struct hf_cell *cell, const struct hf_area *area, struct hf_cell parts[4]);

/* Returns the cell that contains the position, and sets *distance to an upper bound on the distance from it to any
 * point of the cell. level: 2 to HF_CELL_LEVEL_MAX. */
struct hf_cell hf_cell_at(const struct hf_place *place, uint32_t level, double *distance);

#endif
