/*
 * A typical hand-written lock client on hiredis: SET NX PX with a token, and scripts that compare the token.
 * Transient errors are retried. Any other error ends the program.
 */
#include <hiredis.h>
#include <stdbool.h>

struct client {
  int port;
  /* NULL while there is no connection. */
  redisContext *redis;
  /* Failures in a row. */
  int failures;
  /* The token of the latest lock request. */
  char token[32];
};

/* Makes one attempt. Returns false if another client holds the lock. */
bool try_acquire(struct client *client, const char *name, long lease_ms);
void acquire(struct client *client, const char *name, long lease_ms);
/* False when the lock is lost. */
bool extend(struct client *client, const char *name, long lease_ms);
/* False when there was nothing to release. */
bool release(struct client *client, const char *name);

/* Sends a command and returns its reply, which the caller must free. Returns NULL after a transient failure. */
redisReply *ask(struct client *client, const char *format, ...);

long now_ms(void);
void sleep_ms(long duration_ms);
void fail(const char *text) __attribute__((noreturn));
