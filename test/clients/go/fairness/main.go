// Command fairness runs redsync workers for `npm run bench -- fairness`; see bench/fairness/workers.ts.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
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
	Key                         string
	DurationMs, HoldMs, LeaseMs time.Duration
}

type result struct {
	Grants    int     `json:"grants"`
	GaveUp    int     `json:"gaveUp"`
	LongestMs float64 `json:"longestMs"`
}

var holders atomic.Int32

func work(client *redis.Client, load workload, end time.Time) (own result) {
	locks := redsync.New(goredis.NewPool(client))
	for time.Now().Before(end) {
		mutex := locks.NewMutex(load.Key, redsync.WithExpiry(load.LeaseMs*time.Millisecond))
		start := time.Now()
		err := mutex.Lock()
		own.LongestMs = max(own.LongestMs, time.Since(start).Seconds()*1000)
		if unanswered := (*redsync.RedisError)(nil); errors.As(err, &unanswered) {
			log.Fatal(err)
		}
		if err != nil {
			own.GaveUp++
			continue
		}
		if holders.Add(1) > 1 {
			log.Fatal("two workers hold the lock")
		}
		own.Grants++
		time.Sleep(load.HoldMs * time.Millisecond)
		holders.Add(-1)
		if _, err := mutex.Unlock(); err != nil {
			log.Fatal(err)
		}
	}
	return own
}

func main() {
	var load workload
	if err := json.Unmarshal([]byte(os.Args[1]), &load); err != nil {
		log.Fatal(err)
	}
	var clients []*redis.Client
	for _, port := range load.Ports {
		client := redis.NewClient(&redis.Options{Addr: fmt.Sprintf("127.0.0.1:%d", port)})
		if err := client.Ping(context.Background()).Err(); err != nil {
			log.Fatal(err)
		}
		clients = append(clients, client)
	}
	end := time.Now().Add(load.DurationMs * time.Millisecond)
	results := make([]result, len(clients))
	var all sync.WaitGroup
	for index, client := range clients {
		all.Go(func() { results[index] = work(client, load, end) })
	}
	all.Wait()
	if err := json.NewEncoder(os.Stdout).Encode(results); err != nil {
		log.Fatal(err)
	}
}
