/* trig.h: sine, cosine and arc sine that return the same bits on every node. C libraries differ in the last bit, which
 * would reach stored results. These functions use integer arithmetic and round correctly unless the exact result is
 * within 0.01 ulp of the midpoint between two doubles. Pure. */
#ifndef HF_TYPES_TRIG_H
#define HF_TYPES_TRIG_H

double hf_sin(double x);  /* -pi to pi */
double hf_cos(double x);  /* -pi to pi */
double hf_asin(double x); /* 0 to 1 */

#endif
