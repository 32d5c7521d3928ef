#include "cli/adopt/stack_file.h"
