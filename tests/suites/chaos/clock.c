/* Loaded into a broker (LD_PRELOAD), it shifts the wall clock that the process reads: a file says by how many seconds, and
 * is told how often that was read. Namespaces move monotonic clocks only. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

struct shift {
	_Atomic int64_t seconds;
	_Atomic uint64_t reads;
};

static struct shift *shift;
static int (*read_clock)(clockid_t, struct timespec *);

__attribute__((constructor)) static void begin(void)
{
	const char *path = getenv("LOGBUS_CHAOS_CLOCK");
	int file = path ? open(path, O_RDWR | O_CLOEXEC) : -1;
	read_clock = dlsym(RTLD_NEXT, "clock_gettime");
	if (file < 0)
		return;
	void *mapped = mmap(NULL, sizeof *shift, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
	shift = mapped == MAP_FAILED ? NULL : mapped;
	close(file);
}

int clock_gettime(clockid_t which, struct timespec *now)
{
	if (!read_clock)
		begin();
	int failed = read_clock(which, now);
	if (!failed && which == CLOCK_REALTIME && shift) {
		now->tv_sec += atomic_load(&shift->seconds);
		atomic_fetch_add(&shift->reads, 1);
	}
	return failed;
}
