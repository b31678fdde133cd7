// A TCP proxy on the loopback interface, for delays that are too short for the millisecond timers of Node.js.
// Usage: delay-proxy TARGET_PORT. It prints its own port. Each line of input sets the one-way delay in microseconds,
// and the end of the input stops the proxy.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

struct chunk {
  struct chunk *next;
  long due_us;
  int to;
  ssize_t size;
  char bytes[];
};

static _Atomic long delay_us;
static struct sockaddr_in target;

static long now_us(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

// Copies both directions until either side closes.
static void relay(int one, int other) {
  struct pollfd ends[] = {{one, POLLIN, 0}, {other, POLLIN, 0}};
  struct chunk *first = NULL, *last = NULL;
  char buffer[65536];
  int is_open = 1;
  while (is_open || first) {
    long wait_us = first ? first->due_us - now_us() : 1000000;
    if (wait_us <= 0) {
      struct chunk *due = first;
      first = due->next;
      send(due->to, due->bytes, due->size, MSG_NOSIGNAL);
      free(due);
      continue;
    }
    struct timespec wait = {wait_us / 1000000, wait_us % 1000000 * 1000};
    if (ppoll(ends, is_open ? 2 : 0, &wait, NULL) <= 0) continue;
    for (int side = 0; side < 2; side++) {
      if (!ends[side].revents) continue;
      ssize_t size = read(ends[side].fd, buffer, sizeof buffer);
      is_open = size > 0;
      if (!is_open) break;
      struct chunk *chunk = malloc(sizeof *chunk + size);
      if (!chunk) abort();
      *chunk = (struct chunk){NULL, now_us() + delay_us, ends[1 - side].fd, size};
      memcpy(chunk->bytes, buffer, size);
      if (first) last->next = chunk;
      else first = chunk;
      last = chunk;
    }
  }
}

static void *serve(void *accepted) {
  int caller = (long)accepted, callee = socket(AF_INET, SOCK_STREAM, 0), on = 1;
  setsockopt(caller, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  setsockopt(callee, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  if (connect(callee, &target, sizeof target) == 0) relay(caller, callee);
  close(caller);
  close(callee);
  return NULL;
}

static void *accept_all(void *listener) {
  for (long caller; (caller = accept((long)listener, NULL, NULL)) >= 0;) {
    pthread_t thread;
    if (pthread_create(&thread, NULL, serve, (void *)caller)) break;
    pthread_detach(thread);
  }
  perror("delay-proxy");
  exit(1);
}

int main(int count, char **arguments) {
  if (count != 2) return 2;
  // By default, a timer may be 50 microseconds late.
  prctl(PR_SET_TIMERSLACK, 1);
  struct sockaddr_in own = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
  socklen_t size = sizeof own;
  target = own;
  target.sin_port = htons(atoi(arguments[1]));
  long listener = socket(AF_INET, SOCK_STREAM, 0);
  pthread_t thread;
  if (bind(listener, &own, size) || listen(listener, 16) || getsockname(listener, &own, &size) ||
      pthread_create(&thread, NULL, accept_all, (void *)listener)) {
    perror("delay-proxy");
    return 1;
  }
  dprintf(STDOUT_FILENO, "%d\n", ntohs(own.sin_port));
  for (long value; scanf("%ld", &value) == 1;) delay_us = value;
  return 0;
}
