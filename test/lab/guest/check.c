/* check MIB PAUSE_MS: finds memory that a migration lost.
 *
 * Eight words of every page of MIB MiB are rewritten in every pass with a value that depends on the pass and
 * the place, after the value of the pass before has been verified. PAUSE_MS is slept after each MiB, which
 * keeps the processor idle while writes go on all the time, during a migration too. After each pass
 * "PASSES LOST_WORDS" is put into the file /status, where init finds it. */
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { STRIDE = 64, CHUNK = 131072 }; /* words */

static uint64_t value(uint64_t pass, uint64_t i) { return pass * 1000003 + i; }

int main(int argc, char **argv) {
	size_t words = (size_t)(argc > 1 ? atoi(argv[1]) : 8) << 17;
	useconds_t pause = (argc > 2 ? atoi(argv[2]) : 20) * 1000;
	volatile uint64_t *mem = calloc(words, sizeof *mem);
	unsigned long lost = 0;

	if (!mem) {
		puts("check: no memory");
		return 1;
	}
	for (uint64_t pass = 1;; pass++) {
		for (size_t i = 0; i < words; i += STRIDE) {
			uint64_t want = pass == 1 ? 0 : value(pass - 1, i);
			if (mem[i] != want && lost++ < 10) {
				printf("LOST pass=%lu word=%zu got=%lx want=%lx\n", (unsigned long)pass, i,
				       (unsigned long)mem[i], (unsigned long)want);
				fflush(stdout);
			}
			mem[i] = value(pass, i);
			if (pause && i % CHUNK == 0)
				usleep(pause);
		}
		FILE *f = fopen("/status.new", "w");
		fprintf(f, "%lu %lu\n", (unsigned long)pass, lost);
		fclose(f);
		rename("/status.new", "/status");
	}
}
