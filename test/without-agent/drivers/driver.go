// Runs the redsync recipe. See test/sdk/driver.ts for the protocol.
package main

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
)

// With an agent, the client has default settings and no error is expected.
var agentURL = os.Getenv("LOCK_URL")

func withLock(key string, work func(renew func() error) error) error {
	mutex := locks.NewMutex(key, redsync.WithExpiry(10*time.Second))
	if err := mutex.Lock(); err != nil {
		return err
	}
	retry := func(call func() (bool, error)) error {
		for {
			_, err := call()
			failed := errors.As(err, new(*redsync.RedisError)) && !errors.Is(err, redsync.ErrLockAlreadyExpired)
			if !failed || agentURL != "" || time.Now().After(mutex.Until()) {
				return err
			}
			time.Sleep(100 * time.Millisecond)
		}
	}
	defer retry(mutex.Unlock)
	return work(func() error { return retry(mutex.Extend) })
}

func hold(job, key string, release <-chan struct{}) {
	err := withLock(key, func(renew func() error) error {
		fmt.Println(job, "granted")
		for {
			select {
			case <-release:
				return nil
			case <-time.After(3 * time.Second):
				if err := renew(); err != nil {
					return err
				}
			}
		}
	})
	if err != nil {
		fmt.Println(job, "ended", err)
		return
	}
	fmt.Println(job, "ended released")
}

func main() {
	if options, err := redis.ParseURL(agentURL); err == nil {
		locks = redsync.New(goredis.NewPool(redis.NewClient(options)))
	}
	releases := map[string]chan struct{}{}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		switch job := words[1]; words[0] {
		case "acquire":
			releases[job] = make(chan struct{})
			go hold(job, strings.Split(words[3], "/")[0], releases[job])
		case "release":
			close(releases[job])
		}
	}
}
