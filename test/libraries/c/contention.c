/* Workers contend for one lock and check mutual exclusion. Usage: `contention SCRATCH PORT`. */
#include "client.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

static const int WORKERS = 5;
static const long DURATION_MS = 20000;
/* The lease is long, so that a stall of the machine is not mistaken for a double grant. */
static const long LEASE_MS = 10000;
/* Every Nth turn holds the lock for a second. */
static const int LONG_TURN_EVERY = 25;

static void take_turns(int port, const char *file) {
  struct client client = {.port = port};
  long end_ms = now_ms() + DURATION_MS;
  int turns = 0;
  while (now_ms() < end_ms) {
    acquire(&client, "contended", LEASE_MS);
    int owner = open(file, O_CREAT | O_EXCL, 0600);
    if (owner < 0) fail("another works under the lock");
    close(owner);
    turns += 1;
    sleep_ms(turns % LONG_TURN_EVERY == 0 ? 1000 : 3);
    if (unlink(file) != 0) fail("another has removed the file");
    release(&client, "contended");
  }
  printf("passed: %d\n", turns);
}

int main(int count, char **words) {
  if (count != 3) fail("give a folder and a port");
  char file[4096];
  snprintf(file, sizeof file, "%s/owner", words[1]);
  signal(SIGPIPE, SIG_IGN);
  for (int worker = 0; worker < WORKERS; worker += 1) {
    pid_t child = fork();
    if (child < 0) fail("no process can be started");
    if (child > 0) continue;
    take_turns(atoi(words[2]), file);
    return 0;
  }
  int failed = 0;
  for (int status; wait(&status) > 0;) failed += status != 0;
  return failed;
}
