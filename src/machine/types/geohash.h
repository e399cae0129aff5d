/* geohash.h: places on the earth as the scores of a sorted set, distances, and which scores are near a place.
 *
 * The earth is a grid of 2^26 by 2^26 cells. A score has the numbers of a cell's column and row, bit by bit in turns,
 * so that places with the same first bits are near each other. Pure; private to the folder.
 *
 * What commands make of it is stored, so it has to be the same on every node, whatever compiler and C library that one
 * was built with. Therefore nothing here depends on more than what IEEE 754 defines to the last bit: sums, products,
 * quotients and roots of doubles, none of them joined to one step (-ffp-contract in meson.build). Sines are from
 * trig.h. The steps and their order are those of Redis, so that the digits are. */
#ifndef HF_TYPES_GEOHASH_H
#define HF_TYPES_GEOHASH_H

#include <stdbool.h>
#include <stdint.h>

#define HF_LONGITUDE_MAX 180.0
#define HF_LATITUDE_MAX  85.05112878 /* where a map in Mercator's projection is a square */

struct hf_place {
    double longitude, latitude; /* degrees */
};

/* A circle or a box around a place. */
struct hf_area {
    struct hf_place center;
    bool is_box;
    double width, height; /* metres, along the equator and to the poles; of a circle both are the radius */
};

bool hf_place_is_valid(const struct hf_place *place);
double hf_place_score(const struct hf_place *place);
/* Of any score, also one that never was a place. Inside the limits above. */
struct hf_place hf_place_of(double score);
/* The score as a whole number: WITHHASH. */
int64_t hf_place_hash(double score);
/* The text that other programs know as a geohash, which has eleven letters and a zero byte. */
void hf_place_text(char text[12], double score);

/* In metres. */
double hf_distance(const struct hf_place *a, const struct hf_place *b);
/* *distance: from the center, when it is within. */
bool hf_area_has(const struct hf_area *area, const struct hf_place *place, double *distance);

/* A cell of a coarser grid, which has 2^level columns and rows. */
struct hf_cell {
    uint32_t level, column, row;
};
#define HF_CELL_LEVEL_MAX 25u

/* A member is in the cell when min <= score < end. */
struct hf_score_range {
    double min, end;
};
struct hf_score_range hf_cell_scores(const struct hf_cell *cell);

/* All that is in an area is in one of these cells: the one with the center, and those of the eight around it that
 * matter. At the date line and in the north are up to seven more, since places with the greatest longitude or latitude
 * have cells of their own. Returns their number. */
#define HF_CELLS_MAX 16u
uint32_t hf_area_cells(const struct hf_area *area, struct hf_cell cells[HF_CELLS_MAX]);
/* The quarters of a cell below HF_CELL_LEVEL_MAX that the area reaches, in the order of their scores. */
uint32_t hf_cell_parts(const struct hf_cell *cell, const struct hf_area *area, struct hf_cell parts[4]);

/* The cell with this place, and a distance from it that nothing in the cell exceeds. level: 2 to HF_CELL_LEVEL_MAX. */
struct hf_cell hf_cell_at(const struct hf_place *place, uint32_t level, double *distance);

#endif
