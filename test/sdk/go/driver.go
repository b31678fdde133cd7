// Runs the commands of ../driver.ts with the Go client.
package main

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"paxlock"
)

var checks atomic.Int64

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
	case errors.Is(err, paxlock.ErrClosed):
		return "closed"
	case errors.Is(err, paxlock.ErrDeadlock):
		return "deadlock"
	case errors.Is(err, context.Canceled):
		return "cancelled"
	}
	return err.Error()
}

func acquire(ctx context.Context, client *paxlock.Client, keys []string, waitMs string, pairs []string) (*paxlock.Lock, error) {
	terms := map[string]string{}
	for _, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		terms[name] = value
	}
	number := func(name string) int { return must(strconv.Atoi(cmp.Or(terms[name], "0"))) }
	ttl, hold := time.Duration(number("ttl"))*time.Millisecond, time.Duration(number("hold"))*time.Millisecond
	wait, _ := time.ParseDuration(waitMs + "ms")
	if name := terms["candidate"]; name != "" {
		if waitMs == "0" {
			wait = time.Nanosecond
		}
		return client.Campaign(ctx, keys[0], paxlock.Candidate{Name: name, Data: terms["data"], Wait: wait, TTL: ttl, MaxHold: hold})
	}
	if len(keys) == 1 && len(terms) == 0 {
		return client.Acquire(ctx, keys[0], wait)
	}
	return client.AcquireWith(ctx, paxlock.Options{
		Wait: wait, Shared: terms["shared"] != "", Permits: number("permits"), Limit: number("limit"), Priority: number("priority"),
		TTL: ttl, MaxHold: hold, Owner: terms["owner"],
	}, keys...)
}

func observe(ctx context.Context, job string, client *paxlock.Client, key string) error {
	for leader, err := range client.Observe(ctx, key) {
		if err != nil {
			return err
		} else if leader == nil {
			fmt.Println(job, "leader none")
		} else {
			fmt.Println(job, "leader", leader.Candidate, leader.Token, leader.Data)
		}
	}
	return nil
}

func hold(ctx context.Context, job string, client *paxlock.Client, args []string, inbox chan []string) error {
	keys := strings.Split(args[0], ",")
	lock, err := acquire(ctx, client, keys, args[1], args[2:])
	if err != nil {
		fmt.Println(job, "failed", err)
		return err
	}
	granted := []any{job, "granted", lock.Token}
	for _, key := range keys[1:len(lock.Tokens)] {
		granted = append(granted, lock.Tokens[key])
	}
	fmt.Println(granted...)
	context.AfterFunc(lock.Context(), func() {
		if errors.Is(context.Cause(lock.Context()), paxlock.ErrLost) {
			fmt.Println(job, "notified")
		}
	})
	for revoked := lock.Revoked(); ; {
		select {
		case <-revoked:
			revoked = nil
			fmt.Println(job, "revoked")
		case words := <-inbox:
			switch words[0] {
			case "check":
				// Whichever is read first must notice the loss without a timer.
				if checks.Add(1)%2 == 1 && lock.Context().Err() == nil {
					fmt.Println(job, "checked held")
				} else {
					fmt.Println(job, "checked", outcome(lock.Err(), "held"))
				}
			case "proclaim":
				fmt.Println(job, "proclaimed", outcome(lock.Proclaim(ctx, strings.Join(words[2:], " ")), "done"))
			default:
				return lock.Release()
			}
		}
	}
}

func main() {
	clients := map[string]*paxlock.Client{}
	inboxes := map[string]chan []string{}
	cancels := map[string]context.CancelFunc{}
	configure := func(*redis.Options) {}
	lines := bufio.NewScanner(os.Stdin)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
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
		case "acquire", "observe", "priorities", "limit", "close":
			ctx, cancel := context.WithCancel(context.Background())
			client, inbox := clients[args[0]], make(chan []string, 8)
			inboxes[name], cancels[name] = inbox, cancel
			go func() {
				switch command {
				case "acquire":
					fmt.Println(name, "ended", outcome(hold(ctx, name, client, args[1:], inbox), "released"))
				case "observe":
					fmt.Println(name, "ended", outcome(observe(ctx, name, client, args[1]), "done"))
				case "limit":
					fmt.Println(name, "ended", outcome(client.SetLimit(ctx, args[1], must(strconv.Atoi(args[2]))), "done"))
				case "close":
					client.Close()
					fmt.Println(name, "ended done")
				default:
					fmt.Println(name, "ended", outcome(client.EnablePriorities(ctx, args[1]), "done"))
				}
			}()
		case "cancel":
			cancels[name]()
		default:
			inboxes[name] <- words
		}
	}
}
