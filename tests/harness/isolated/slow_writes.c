/* Delays each write or each sync of a running process to the files under some directories. slow_writes.py builds and runs it.
 *
 *     slow-writes PID writes|syncs MILLISECONDS RECORD DIRECTORY...
 *
 * It traces every thread, and keeps a thread stopped at the start of such a write. A negative time stalls the write.
 * It prints a line once it is attached, and appends the path of each delayed write to the file RECORD. It exits when
 * its stdin is closed or the process ends. The kernel then resumes the threads that are still stopped. */
#define _GNU_SOURCE
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ptrace.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define MAX_THREADS 8192
#define NANOS_PER_SECOND 1000000000LL
#define SYSCALL_STOP (SIGTRAP | 0x80)

static char **directories;
static bool delays_syncs;
static int64_t delay_nanos;
static int record;

/* The threads that wait in a write, oldest first. All have the same delay, so that is also the order of their ends. */
static struct {
	pid_t thread;
	int64_t until;
} delayed[MAX_THREADS];
static size_t delayed_count;

static void fail(const char *what)
{
	fprintf(stderr, "%s: %s\n", what, strerror(errno));
	exit(1);
}

static int64_t now(void)
{
	struct timespec time;
	clock_gettime(CLOCK_MONOTONIC, &time);
	return time.tv_sec * NANOS_PER_SECOND + time.tv_nsec;
}

/* Attaches to the threads that are not traced yet, and returns their number. */
static int attach_new_threads(pid_t process)
{
	char path[64];
	snprintf(path, sizeof path, "/proc/%d/task", process);
	DIR *tasks = opendir(path);
	if (!tasks)
		return 0;

	int attached = 0;
	for (struct dirent *task; (task = readdir(tasks));) {
		pid_t thread = atoi(task->d_name);
		if (thread > 0 && ptrace(PTRACE_SEIZE, thread, 0, PTRACE_O_TRACESYSGOOD | PTRACE_O_TRACECLONE) == 0) {
			ptrace(PTRACE_INTERRUPT, thread, 0, 0);
			attached++;
		}
	}

	closedir(tasks);
	return attached;
}

/* Returns the descriptor that a stopped thread is about to write to or to sync, whichever is delayed, or -1. */
static int target_descriptor(pid_t thread)
{
	struct __ptrace_syscall_info call;
	if (ptrace(PTRACE_GET_SYSCALL_INFO, thread, sizeof call, &call) < 0 || call.op != PTRACE_SYSCALL_INFO_ENTRY)
		return -1;

	if (delays_syncs) {
		bool is_sync = call.entry.nr == SYS_fsync || call.entry.nr == SYS_fdatasync || call.entry.nr == SYS_syncfs;
		return is_sync ? (int)call.entry.args[0] : -1;
	}

	switch (call.entry.nr) {
	case SYS_write:
	case SYS_writev:
	case SYS_pwrite64:
	case SYS_pwritev:
	case SYS_pwritev2:
	case SYS_sendfile:
		return call.entry.args[0];
	case SYS_copy_file_range:
	case SYS_splice:
		return call.entry.args[2];
	default:
		return -1;
	}
}

static bool is_in_slow_directory(const char *path)
{
	for (char **directory = directories; *directory; directory++) {
		size_t length = strlen(*directory);
		if (strncmp(path, *directory, length) == 0 && (path[length] == '/' || path[length] == '\0'))
			return true;
	}
	return false;
}

/* Queues the thread if it is at the start of a slow write, and returns whether it is. */
static bool delay_if_slow(pid_t thread)
{
	int descriptor = target_descriptor(thread);
	if (descriptor < 0 || delayed_count == MAX_THREADS)
		return false;

	char link[64];
	char path[PATH_MAX] = "";
	snprintf(link, sizeof link, "/proc/%d/fd/%d", thread, descriptor);
	if (readlink(link, path, sizeof path - 1) < 0 || !is_in_slow_directory(path))
		return false;

	delayed[delayed_count].thread = thread;
	delayed[delayed_count].until = delay_nanos < 0 ? INT64_MAX : now() + delay_nanos;
	delayed_count++;
	dprintf(record, "%s\n", path);
	return true;
}

static void handle_stop(pid_t thread, int status)
{
	int signal = WSTOPSIG(status);
	int event = status >> 16;

	if (signal == SYSCALL_STOP) {
		if (!delay_if_slow(thread))
			ptrace(PTRACE_SYSCALL, thread, 0, 0);
	} else if (event == PTRACE_EVENT_STOP && signal != SIGTRAP) {
		/* The process got SIGSTOP, and must stay stopped until SIGCONT. */
		ptrace(PTRACE_LISTEN, thread, 0, 0);
	} else {
		ptrace(PTRACE_SYSCALL, thread, 0, event ? 0 : signal);
	}
}

/* Handles the threads that have stopped, and returns whether the process still exists. */
static bool handle_stops(void)
{
	static pid_t threads[MAX_THREADS];
	static int statuses[MAX_THREADS];
	size_t count = 0;
	pid_t thread = 0;

	/* Collect them all first. waitpid prefers some threads, which would starve the others if they were resumed at once. */
	while (count < MAX_THREADS && (thread = waitpid(-1, &statuses[count], WNOHANG | __WALL)) > 0) {
		if (WIFSTOPPED(statuses[count]))
			threads[count++] = thread;
	}

	for (size_t index = 0; index < count; index++)
		handle_stop(threads[index], statuses[index]);
	return thread >= 0;
}

/* Resumes the writes whose delay is over, and returns the time until the next one is due, at most a second. */
static struct timespec resume_due_writes(void)
{
	int64_t time = now();
	size_t due = 0;
	while (due < delayed_count && delayed[due].until <= time)
		ptrace(PTRACE_SYSCALL, delayed[due++].thread, 0, 0);

	delayed_count -= due;
	memmove(delayed, delayed + due, delayed_count * sizeof *delayed);

	if (delayed_count > 0 && delayed[0].until - time < NANOS_PER_SECOND)
		return (struct timespec){.tv_nsec = delayed[0].until - time};
	return (struct timespec){.tv_sec = 1};
}

int main(int count, char **arguments)
{
	if (count < 6) {
		fprintf(stderr, "usage: slow-writes PID writes|syncs MILLISECONDS RECORD DIRECTORY...\n");
		return 2;
	}

	pid_t process = atoi(arguments[1]);
	delays_syncs = strcmp(arguments[2], "syncs") == 0;
	delay_nanos = atoll(arguments[3]) * 1000000;
	directories = arguments + 5;
	record = open(arguments[4], O_WRONLY | O_APPEND);
	if (record < 0)
		fail(arguments[4]);

	/* Closing stdin raises SIGIO. To exit only between two rounds of the loop loses no signal of the process. */
	sigset_t signals;
	sigemptyset(&signals);
	sigaddset(&signals, SIGCHLD);
	sigaddset(&signals, SIGIO);
	sigprocmask(SIG_BLOCK, &signals, NULL);
	if (fcntl(STDIN_FILENO, F_SETOWN, getpid()) < 0 || fcntl(STDIN_FILENO, F_SETFL, O_ASYNC) < 0)
		fail("cannot watch stdin");

	/* Every system call of the process waits for the tracer. Only root can raise its priority. */
	setpriority(PRIO_PROCESS, 0, -20);

	if (ptrace(PTRACE_SEIZE, process, 0, PTRACE_O_TRACESYSGOOD | PTRACE_O_TRACECLONE) < 0)
		fail("cannot attach");
	ptrace(PTRACE_INTERRUPT, process, 0, 0);
	while (attach_new_threads(process) > 0)
		continue;
	dprintf(STDOUT_FILENO, "attached\n");

	sigset_t closed;
	sigemptyset(&closed);
	sigaddset(&closed, SIGIO);
	while (handle_stops()) {
		struct timespec timeout = resume_due_writes();

		/* SIGCHLD has the lower number, so a busy process could hide SIGIO from a single wait for both. */
		if (sigtimedwait(&closed, NULL, &(struct timespec){0}) == SIGIO)
			break;
		if (sigtimedwait(&signals, NULL, &timeout) == SIGIO)
			break;
	}
	return 0;
}
