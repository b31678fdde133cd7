/* Follows the orders of the recorder in test/corpus, whose README describes the protocol: `worker PORT`. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client.h"

int main(int count, char **words) {
  if (count != 2) fail("a port is needed");
  struct client client = {.port = atoi(words[1])};
  char verb[16], name[64];
  long lease_ms;
  setbuf(stdout, NULL);
  puts("=ready");
  while (scanf("%15s %63s %ld", verb, name, &lease_ms) == 3) {
    bool result = strcmp(verb, "acquire") == 0 ? try_acquire(&client, name, lease_ms)
                  : strcmp(verb, "renew") == 0 ? extend(&client, name, lease_ms)
                                               : release(&client, name);
    puts(result ? "=true" : "=false");
  }
  return 0;
}
