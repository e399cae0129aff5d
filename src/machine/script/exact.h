/* exact.h: exponentials and logarithms that return the same bits on every node. C libraries select an implementation by
 * processor features, the implementations differ in the last bit, and a script may store the result. These functions
 * round correctly unless the exact result is very close to the midpoint between two doubles. Pure; private to the
 * folder. */
#ifndef HF_SCRIPT_EXACT_H
#define HF_SCRIPT_EXACT_H

double exact_exp(double x);
double exact_log(double x);
double exact_log10(double x);
double exact_pow(double x, double y); /* special cases as in C */

#endif
