#include "client.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define IF_OWNER "if redis.call('get', KEYS[1]) == ARGV[1] then return "
#define ELSE_NOTHING " end return 0"

static const struct timeval ANSWER_LIMIT = {.tv_sec = 5};
static const int FAILURES_MAX = 1000;
static const long PAUSE_MS = 20;

/* Errors of a temporarily unavailable server. After UNKNOWN the command may have been executed. */
static const char *const PASSING[] = {"CLUSTERDOWN ", "LOADING ",  "MASTERDOWN ",
                                      "READONLY ",    "TRYAGAIN ", "UNKNOWN "};

void fail(const char *text) {
  fprintf(stderr, "%s\n", text);
  exit(1);
}

long now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

void sleep_ms(long duration_ms) {
  struct timespec left = {.tv_sec = duration_ms / 1000, .tv_nsec = duration_ms % 1000 * 1000000};
  nanosleep(&left, NULL);
}

static bool passes(const redisReply *error) {
  for (size_t index = 0; index < sizeof PASSING / sizeof *PASSING; index += 1) {
    if (strncmp(error->str, PASSING[index], strlen(PASSING[index])) == 0) return true;
  }
  return false;
}

/* hiredis takes no URL, so the program reads the login from that of `paxlock app create`. */
static void log_in(redisContext *redis) {
  const char *url = getenv("REDIS_URL");
  char user[65], password[65];
  if (url == NULL || redis->err != 0) return;
  if (sscanf(url, "redis://%64[^:]:%64[^@]", user, password) != 2) fail("the URL has no login");
  freeReplyObject(redisCommand(redis, "AUTH %s %s", user, password));
}

redisReply *ask(struct client *client, const char *format, ...) {
  if (client->redis == NULL) {
    client->redis = redisConnectWithTimeout("127.0.0.1", client->port, ANSWER_LIMIT);
    if (client->redis == NULL) fail("no memory for a connection");
    redisSetTimeout(client->redis, ANSWER_LIMIT);
    log_in(client->redis);
  }
  redisReply *reply = NULL;
  if (client->redis->err == 0) {
    va_list arguments;
    va_start(arguments, format);
    reply = redisvCommand(client->redis, format, arguments);
    va_end(arguments);
  }
  if (reply != NULL && reply->type != REDIS_REPLY_ERROR) {
    client->failures = 0;
    return reply;
  }
  client->failures += 1;
  const char *error = reply == NULL ? client->redis->errstr : reply->str;
  if (client->failures > FAILURES_MAX || (reply != NULL && !passes(reply))) fail(error);
  freeReplyObject(reply);
  if (reply == NULL) {
    redisFree(client->redis);
    client->redis = NULL;
  }
  sleep_ms(PAUSE_MS);
  return NULL;
}

bool try_acquire(struct client *client, const char *name, long lease_ms) {
  static long tokens = 0;
  long asked_ms = now_ms();
  snprintf(client->token, sizeof client->token, "%d-%ld", getpid(), ++tokens);
  redisReply *reply = ask(client, "SET %s %s NX PX %ld", name, client->token, lease_ms);
  bool is_granted = reply != NULL && reply->type == REDIS_REPLY_STATUS;
  bool is_late = now_ms() - asked_ms > lease_ms / 2;
  /* The lock may have been granted without a reply, and a late grant has used half of its lease. */
  if (reply == NULL || (is_granted && is_late)) release(client, name);
  freeReplyObject(reply);
  return is_granted && !is_late;
}

void acquire(struct client *client, const char *name, long lease_ms) {
  while (!try_acquire(client, name, lease_ms)) sleep_ms(PAUSE_MS);
}

/* Retries the script until it gets a reply, and returns whether the script succeeded. */
static bool is_done(struct client *client, const char *script, const char *name, long lease_ms) {
  redisReply *reply;
  do {
    reply = ask(client, "EVAL %s 1 %s %s %ld", script, name, client->token, lease_ms);
  } while (reply == NULL);
  bool is_one = reply->type == REDIS_REPLY_INTEGER && reply->integer == 1;
  freeReplyObject(reply);
  return is_one;
}

bool extend(struct client *client, const char *name, long lease_ms) {
  const char *script = IF_OWNER "redis.call('pexpire', KEYS[1], ARGV[2])" ELSE_NOTHING;
  return is_done(client, script, name, lease_ms);
}

bool release(struct client *client, const char *name) {
  return is_done(client, IF_OWNER "redis.call('del', KEYS[1])" ELSE_NOTHING, name, 0);
}
