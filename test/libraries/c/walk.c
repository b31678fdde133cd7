/* Runs each lock operation in turn. Usage: `walk PORT`. */
#include "client.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

static const long LONG_MS = 60000;
static const long SHORT_MS = 3000;

static int passed = 0;

static void pass(const char *step, bool is_so) {
  printf("%s\n", step);
  fflush(stdout);
  if (!is_so) fail("that is not so");
  passed += 1;
}

/* Another process waits meanwhile, and is granted the lock. */
static bool release_to_waiting(struct client *owner) {
  long release_ms = now_ms() + 500;
  pid_t waiting = fork();
  if (waiting == 0) {
    struct client other = {.port = owner->port};
    acquire(&other, "job", LONG_MS);
    bool is_early = now_ms() < release_ms;
    release(&other, "job");
    _exit(is_early);
  }
  while (now_ms() < release_ms) sleep_ms(10);
  int status = 1;
  return release(owner, "job") && waitpid(waiting, &status, 0) == waiting && status == 0;
}

int main(int count, char **words) {
  if (count != 2) fail("give a port");
  signal(SIGPIPE, SIG_IGN);
  struct client one = {.port = atoi(words[1])}, other = one;

  acquire(&one, "job", LONG_MS);
  pass("a free lock is granted", true);
  pass("another is refused meanwhile", !try_acquire(&other, "job", LONG_MS));
  pass("who waits has it after the release", release_to_waiting(&one));

  acquire(&one, "job", SHORT_MS);
  bool is_extended = extend(&one, "job", LONG_MS);
  sleep_ms(SHORT_MS);
  bool is_refused = !try_acquire(&other, "job", LONG_MS);
  pass("an extended lock outlives its first lease", is_extended && is_refused);
  release(&one, "job");

  long asked_ms = now_ms();
  acquire(&one, "job", SHORT_MS);
  acquire(&other, "job", LONG_MS);
  pass("a lease ends by itself, not too early", now_ms() - asked_ms >= SHORT_MS);
  pass("a lost lock cannot be extended", !extend(&one, "job", LONG_MS));
  pass("a release that is late frees nothing",
       !release(&one, "job") && !try_acquire(&one, "job", LONG_MS));

  release(&other, "job");
  acquire(&one, "job", LONG_MS);
  pass("nor does a second release",
       !release(&other, "job") && !try_acquire(&other, "job", LONG_MS));

  freeReplyObject(ask(&other, "CLIENT KILL TYPE normal"));
  pass("a lock outlives its owner's connection", !try_acquire(&other, "job", LONG_MS));
  pass("its owner releases it by a new one", release(&one, "job"));
  printf("passed: %d\n", passed);
  return 0;
}
