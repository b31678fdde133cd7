// Command fairness runs redsync workers for `npm run bench -- fairness`; see bench/fairness/workers.ts.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"math"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
)

type workload struct {
	Ports                       []int
	Key, Mode                   string
	RetriesForever              bool
	DurationMs, HoldMs, LeaseMs time.Duration
}

type result struct {
	GrantsMs        []int64 `json:"grantsMs"`
	GaveUp          int     `json:"gaveUp"`
	Timeouts        int     `json:"timeouts"`
	SlowestUnlockMs int64   `json:"slowestUnlockMs"`
}

var holders atomic.Int32

func work(client *redis.Client, load workload, start time.Time) (own result) {
	locks := redsync.New(goredis.NewPool(client))
	options := []redsync.Option{redsync.WithExpiry(load.LeaseMs * time.Millisecond)}
	if load.RetriesForever {
		options = append(options, redsync.WithTries(math.MaxInt))
	}
	own.GrantsMs = []int64{}
	for time.Since(start) < load.DurationMs*time.Millisecond {
		mutex := locks.NewMutex(load.Key, options...)
		err := mutex.Lock()
		if errors.Is(err, context.DeadlineExceeded) {
			own.Timeouts++
		} else if unanswered := (*redsync.RedisError)(nil); errors.As(err, &unanswered) {
			log.Fatal(err)
		}
		if err != nil {
			own.GaveUp++
			continue
		}
		if holders.Add(1) > 1 {
			log.Fatal("two workers hold the lock")
		}
		own.GrantsMs = append(own.GrantsMs, time.Since(start).Milliseconds())
		time.Sleep(load.HoldMs * time.Millisecond)
		holders.Add(-1)
		unlock := time.Now()
		if _, err := mutex.Unlock(); err != nil {
			log.Fatal(err)
		}
		own.SlowestUnlockMs = max(own.SlowestUnlockMs, time.Since(unlock).Milliseconds())
	}
	return own
}

func run(clients []*redis.Client, load workload) []result {
	start := time.Now()
	results := make([]result, len(clients))
	var all sync.WaitGroup
	for index, client := range clients {
		all.Go(func() { results[index] = work(client, load, start) })
	}
	all.Wait()
	return results
}

func parse(text string) (load workload) {
	if err := json.Unmarshal([]byte(text), &load); err != nil {
		log.Fatal(err)
	}
	return load
}

func main() {
	load := parse(os.Args[1])
	var clients []*redis.Client
	for _, port := range load.Ports {
		if len(clients) > 0 && load.Mode != "separate" {
			clients = append(clients, clients[0])
			continue
		}
		options := redis.Options{Addr: fmt.Sprintf("127.0.0.1:%d", port)}
		if load.Mode == "shared" {
			options.PoolSize = 1
		}
		client := redis.NewClient(&options)
		if err := client.Ping(context.Background()).Err(); err != nil {
			log.Fatal(err)
		}
		clients = append(clients, client)
	}
	run(clients, parse(os.Args[2]))
	if err := json.NewEncoder(os.Stdout).Encode(run(clients, load)); err != nil {
		log.Fatal(err)
	}
}
