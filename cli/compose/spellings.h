/** Other ways to write a value, which options accept as stack files do. */
#pragma once

/** Turns "1w2d3h" into "168h48h3h", which adds up to the same. The caller frees the result. */
char *spelling_days_as_hours(const char *text);
