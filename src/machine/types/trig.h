/* trig.h: sine, cosine and arc sine that give the same bits on every node. C libraries differ in the last bit, and so
 * would what is stored of them. These calculate with integers, and are rounded correctly but where the exact result is
 * within a hundredth of the last bit of the middle between two numbers. Pure. */
#ifndef HF_TYPES_TRIG_H
#define HF_TYPES_TRIG_H

double hf_sin(double x);  /* -pi to pi */
double hf_cos(double x);  /* -pi to pi */
double hf_asin(double x); /* 0 to 1 */

#endif
