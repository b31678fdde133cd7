/*
 * packet-carrier DELAY_US: creates three hosts, 10.77.0.1 to 10.77.0.3, and delays each packet between them.
 *
 * A host is a network namespace with a loopback interface, a TUN device and no route out. The namespaces have no names,
 * and the caller's network is not changed, so nothing remains once this process and the hosts' processes have exited.
 *
 * The first line of output has the paths of the namespaces. Each line of input is a command with one line of output,
 * and the end of the input stops the carrier:
 *
 *   forward HOST PORT   connects the caller's 127.0.0.1:PORT to that of the host, without a delay
 *   probe               prints the round trip between two hosts, in microseconds
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

#define HOSTS 3
#define SUBNET 0x0a4d0000
#define MTU 1500
/* The packets in flight. If the queue is full, further packets wait in their devices. */
#define QUEUE 16384

struct packet {
  long due_us;
  int to, size;
  unsigned char bytes[MTU];
};

static int own_namespace, namespaces[HOSTS];
static struct pollfd devices[HOSTS];
static long delay_us;

static int check(int result, const char *what) {
  if (result >= 0) return result;
  perror(what);
  exit(1);
}

static long now_us(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static struct sockaddr_in address_of(in_addr_t ip, int port) {
  return (struct sockaddr_in){AF_INET, htons(port), {htonl(ip)}, {0}};
}

/* A new thread starts in the namespace of its creator. */
static void start_thread(void *(*body)(void *), long argument) {
  pthread_t thread;
  errno = pthread_create(&thread, NULL, body, (void *)argument);
  check(errno ? -1 : pthread_detach(thread), "thread");
}

static void enter(int namespace) { check(setns(namespace, CLONE_NEWNET), "setns"); }

static int open_namespace(void) { return check(open("/proc/thread-self/ns/net", O_RDONLY), "namespace"); }

static void configure(unsigned long setting, struct ifreq request) {
  int control = check(socket(AF_INET, SOCK_DGRAM, 0), "socket");
  check(ioctl(control, setting, &request), request.ifr_name);
  close(control);
}

static void set_address(unsigned long setting, in_addr_t ip) {
  struct ifreq request = {.ifr_name = "tun"};
  struct sockaddr_in address = address_of(ip, 0);
  memcpy(&request.ifr_addr, &address, sizeof address);
  configure(setting, request);
}

static void create_host(int index) {
  check(unshare(CLONE_NEWNET), "creating a network namespace");
  namespaces[index] = open_namespace();
  int device = check(open("/dev/net/tun", O_RDWR | O_NONBLOCK), "/dev/net/tun");
  check(ioctl(device, TUNSETIFF, &(struct ifreq){.ifr_name = "tun", .ifr_flags = IFF_TUN | IFF_NO_PI}), "TUN device");
  devices[index] = (struct pollfd){device, POLLIN, 0};
  set_address(SIOCSIFADDR, SUBNET + 1 + index);
  set_address(SIOCSIFNETMASK, 0xffffff00);
  configure(SIOCSIFTXQLEN, (struct ifreq){.ifr_name = "tun", .ifr_qlen = QUEUE});
  configure(SIOCSIFFLAGS, (struct ifreq){.ifr_name = "tun", .ifr_flags = IFF_UP});
  configure(SIOCSIFFLAGS, (struct ifreq){.ifr_name = "lo", .ifr_flags = IFF_UP});
  enter(own_namespace);
}

/* Returns the index of the packet's destination, or -1 if that is no host. */
static int destination_of(const struct packet *packet) {
  if (packet->size < 20 || packet->bytes[0] >> 4 != 4) return -1;
  in_addr_t ip;
  memcpy(&ip, packet->bytes + 16, sizeof ip);
  in_addr_t index = ntohl(ip) - SUBNET - 1;
  return index < HOSTS ? (int)index : -1;
}

/* All packets have the same delay, so they are due in the order of their arrival. */
static void *carry(void *unused) {
  static struct packet queue[QUEUE];
  for (unsigned long first = 0, end = 0;;) {
    for (; first < end && queue[first % QUEUE].due_us <= now_us(); first++) {
      struct packet *due = &queue[first % QUEUE];
      check(write(devices[due->to].fd, due->bytes, due->size), "delivering a packet");
    }
    long wait_us = first < end ? queue[first % QUEUE].due_us - now_us() : 1000000;
    if (wait_us < 0) wait_us = 0;
    struct timespec wait = {wait_us / 1000000, wait_us % 1000000 * 1000};
    int has_room = end - first <= QUEUE - HOSTS;
    if (ppoll(devices, has_room ? HOSTS : 0, &wait, NULL) <= 0) continue;
    for (int index = 0; index < HOSTS; index++) {
      if (!devices[index].revents) continue;
      struct packet *packet = &queue[end % QUEUE];
      packet->size = read(devices[index].fd, packet->bytes, MTU);
      packet->due_us = now_us() + delay_us;
      packet->to = destination_of(packet);
      if (packet->to >= 0) end++;
    }
  }
  return unused;
}

/* Connects an accepted socket to the same address in this thread's namespace, until either side closes. */
static void *relay(void *accepted) {
  struct pollfd ends[] = {{(long)accepted, POLLIN, 0}, {check(socket(AF_INET, SOCK_STREAM, 0), "socket"), POLLIN, 0}};
  struct sockaddr address;
  check(getsockname(ends[0].fd, &address, &(socklen_t){sizeof address}), "getsockname");
  int is_open = connect(ends[1].fd, &address, sizeof address) == 0;
  while (is_open && poll(ends, 2, -1) > 0) {
    char buffer[16384];
    int from = ends[0].revents ? 0 : 1;
    ssize_t size = read(ends[from].fd, buffer, sizeof buffer);
    is_open = size > 0 && send(ends[1 - from].fd, buffer, size, MSG_NOSIGNAL) == size;
  }
  close(ends[0].fd);
  close(ends[1].fd);
  return NULL;
}

static void *accept_all(void *listener) {
  for (;;) start_thread(relay, check(accept((long)listener, NULL, NULL), "accept"));
  return NULL;
}

static void forward(int index, int port) {
  struct sockaddr_in address = address_of(INADDR_LOOPBACK, port);
  int listener = check(socket(AF_INET, SOCK_STREAM, 0), "socket");
  check(setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)), "setsockopt");
  check(bind(listener, (struct sockaddr *)&address, sizeof address), "bind");
  check(listen(listener, 64), "listen");
  enter(namespaces[index]);
  start_thread(accept_all, listener);
  enter(own_namespace);
}

/* The second host's kernel refuses a connection to an unused port, which takes one round trip. */
static long probe(void) {
  enter(namespaces[0]);
  int client = check(socket(AF_INET, SOCK_STREAM, 0), "socket");
  enter(own_namespace);
  struct sockaddr_in address = address_of(SUBNET + 2, 9);
  long start_us = now_us();
  if (connect(client, (struct sockaddr *)&address, sizeof address) < 0 && errno != ECONNREFUSED) check(-1, "probe");
  long took_us = now_us() - start_us;
  close(client);
  return took_us;
}

int main(int count, char **arguments) {
  errno = EINVAL;
  check(count - 2, "packet-carrier DELAY_US");
  delay_us = atol(arguments[1]);
  setlinebuf(stdout);
  own_namespace = open_namespace();
  for (int index = 0; index < HOSTS; index++) create_host(index);
  /* A network does not wait for a CPU. Where real-time scheduling is denied, the probes show the effect. */
  pthread_setschedparam(pthread_self(), SCHED_FIFO, &(struct sched_param){1});
  prctl(PR_SET_TIMERSLACK, 1);
  start_thread(carry, 0);
  for (int index = 0; index < HOSTS; index++)
    printf("/proc/%d/fd/%d%c", getpid(), namespaces[index], index + 1 < HOSTS ? ' ' : '\n');
  for (char line[64]; fgets(line, sizeof line, stdin);) {
    int host, port;
    if (strcmp(line, "probe\n") == 0) {
      printf("%ld\n", probe());
    } else if (sscanf(line, "forward %d %d", &host, &port) == 2 && host >= 1 && host <= HOSTS) {
      forward(host - 1, port);
      puts("ok");
    } else {
      fprintf(stderr, "unknown command: %s", line);
      return 1;
    }
  }
}
