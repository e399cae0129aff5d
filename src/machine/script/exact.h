/* exact.h: exponential functions and logarithms that give the same bits on every node. C libraries choose between
 * versions by what the processor can do, which differ in the last bit; and a script may store what it has calculated.
 * These are rounded correctly, but where the exact result is very near the middle between two numbers. Pure; private to
 * the folder. */
#ifndef HF_SCRIPT_EXACT_H
#define HF_SCRIPT_EXACT_H

double exact_exp(double x);
double exact_log(double x);
double exact_log10(double x);
double exact_pow(double x, double y); /* special cases as in C */

#endif
