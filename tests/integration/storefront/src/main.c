/*
 * The server of a sample web shop, which exists only to test multi-stage builds. To show that each
 * stage was built, it prints the front end's page and a number from answer.c. It also prints its
 * argument, which names a configuration profile.
 */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

int answer(void);

int main(int argc, char **argv)
{
	char line[100] = "";
	FILE *f = fopen("/static/index.html", "r");

	if (f == NULL || fgets(line, sizeof line, f) == NULL || argc < 2)
		return 1;
	printf("profile %s serves %s, %d\n", argv[1], line, answer());
	fflush(stdout);
	for (;;)
		pause();
}
