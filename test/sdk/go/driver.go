// Runs the commands of ../driver.ts with the Go client.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"paxlock"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func outcome(err error, success string) string {
	switch {
	case err == nil:
		return success
	case errors.Is(err, paxlock.ErrLost):
		fmt.Fprintln(os.Stderr, err)
		return "lost"
	case errors.Is(err, paxlock.ErrNotAcquired):
		return "not-acquired"
	case errors.Is(err, paxlock.ErrUnavailable):
		return "unavailable"
	case errors.Is(err, context.Canceled):
		return "cancelled"
	}
	return err.Error()
}

func hold(ctx context.Context, job string, client *paxlock.Client, key, wait string, inbox chan string) error {
	lock, err := client.Acquire(ctx, key, must(time.ParseDuration(wait+"ms")))
	if err != nil {
		fmt.Println(job, "failed", err)
		return err
	}
	fmt.Println(job, "granted", lock.Token)
	context.AfterFunc(lock.Context(), func() {
		if errors.Is(context.Cause(lock.Context()), paxlock.ErrLost) {
			fmt.Println(job, "notified")
		}
	})
	for <-inbox == "check" {
		fmt.Println(job, "checked", outcome(lock.Err(), "held"))
	}
	return lock.Release()
}

func main() {
	clients := map[string]*paxlock.Client{}
	inboxes := map[string]chan string{}
	cancels := map[string]context.CancelFunc{}
	configure := func(*redis.Options) {}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		switch command, name, args := words[0], words[1], words[2:]; command {
		case "tls":
			configure = func(o *redis.Options) {
				o.TLSConfig.RootCAs = x509.NewCertPool()
				o.TLSConfig.RootCAs.AppendCertsFromPEM(must(os.ReadFile(name + ".pem")))
				for _, path := range args {
					o.TLSConfig.Certificates = []tls.Certificate{must(tls.LoadX509KeyPair(path+".pem", path+".key"))}
				}
			}
		case "client":
			clients[name] = must(paxlock.NewWithOptions(must(time.ParseDuration(args[0]+"ms")), configure, args[1:]...))
		case "acquire":
			ctx, cancel := context.WithCancel(context.Background())
			client, inbox := clients[args[0]], make(chan string, 8)
			inboxes[name], cancels[name] = inbox, cancel
			go func() {
				fmt.Println(name, "ended", outcome(hold(ctx, name, client, args[1], args[2], inbox), "released"))
			}()
		case "cancel":
			cancels[name]()
		default:
			inboxes[name] <- command
		}
	}
}
