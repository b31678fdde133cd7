/*
 * faulty-disk FILE COMMAND...: runs the command, and delays each of its fsync calls by the number of
 * milliseconds in FILE. A negative number makes the calls fail with ENOSPC.
 *
 * It uses seccomp notifications (Linux 5.5), because Go programs bypass LD_PRELOAD, and a tracer
 * would slow down all other system calls too.
 */
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

struct call {
  __u64 id;
  int delay_ms;
};

static int listener;

static void check(int is_ok, const char *what) {
  if (is_ok) return;
  perror(what);
  exit(1);
}

static int read_delay_ms(const char *path) {
  int ms = 0;
  FILE *file = fopen(path, "r");
  if (file == NULL) return 0;
  if (fscanf(file, "%d", &ms) != 1) ms = 0;
  fclose(file);
  return ms;
}

static void *answer(void *argument) {
  struct call *call = argument;
  struct seccomp_notif_resp response = {.id = call->id};
  if (call->delay_ms > 0) usleep(1000 * call->delay_ms);
  if (call->delay_ms < 0) response.error = -ENOSPC;
  else response.flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE;
  /* This fails if the caller has been interrupted, which then repeats its call. */
  ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response);
  free(call);
  return NULL;
}

static void supervise(const char *path) {
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  for (;;) {
    struct seccomp_notif request = {0};
    if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &request) != 0) {
      check(errno == ENOENT || errno == EINTR, "seccomp notification");
      continue;
    }
    struct call *call = malloc(sizeof *call);
    check(call != NULL, "malloc");
    *call = (struct call){request.id, read_delay_ms(path)};
    pthread_t thread;
    if (call->delay_ms <= 0) answer(call);
    else check(!pthread_create(&thread, NULL, answer, call) && !pthread_detach(thread), "thread");
  }
}

int main(int count, char **arguments) {
  errno = EINVAL;
  check(count > 2, "faulty-disk FILE COMMAND...");
  struct sock_filter rules[] = {
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 2, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 1, 0),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
  };
  struct sock_fprog filter = {sizeof rules / sizeof rules[0], rules};
  check(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0, "prctl");
  listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER, &filter);
  check(listener >= 0, "seccomp");
  /* The command keeps this process ID, so that signals reach it. */
  pid_t child = fork();
  check(child >= 0, "fork");
  if (child == 0) supervise(arguments[1]);
  execvp(arguments[2], arguments + 2);
  check(0, arguments[2]);
}
