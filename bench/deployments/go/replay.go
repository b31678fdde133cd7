package main

import (
	"crypto/sha1"
	"encoding/json"
	"fmt"
	"math/rand"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/redis/rueidis"
)

// recording is documented as Recording in ../redisson.ts.
type recording struct {
	Setup   [][]string
	Acquire []string
	Release []string
	Cleanup []string
}

// changeScripts appends a comment to each script, because Paxlock recognises Redisson's scripts by their SHA-1.
func (r *recording) changeScripts() {
	shaOf := func(body string) string { return fmt.Sprintf("%x", sha1.Sum([]byte(body))) }
	for _, load := range r.Setup {
		original := shaOf(load[2])
		load[2] += " -- changed"
		for _, words := range [][]string{r.Acquire, r.Release} {
			if words[1] == original {
				words[1] = shaOf(load[2])
			}
		}
	}
}

// All connections lead to one cluster, which needs the scripts only once.
var setup sync.Once

// poolSize is Redisson's default connectionPoolSize.
const poolSize = 64

// A pool holds the idle connections to one server. As in Redisson, a connection carries one request at a time.
type pool chan rueidis.Client

func dialPool(address string) (pool, error) {
	idle := make(pool, poolSize)
	for range poolSize {
		client, err := dial(address, false)
		if err != nil {
			return nil, err
		}
		idle <- client
	}
	return idle, nil
}

func (idle pool) call(words ...string) rueidis.RedisResult {
	client := <-idle
	defer func() { idle <- client }()
	return call(client, words...)
}

// replay returns a locker that sends Redisson's recorded commands.
func replay(address, path string) (locker, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var recorded recording
	if err := json.Unmarshal(text, &recorded); err != nil {
		return nil, err
	}
	if *inLua {
		recorded.changeScripts()
	}
	connections, err := dialPool(address)
	if err != nil {
		return nil, err
	}
	// A later unlock reports a failed cleanup.
	var cleanupError atomic.Pointer[error]
	setup.Do(func() {
		for _, words := range recorded.Setup {
			check(connections.call(words...).Error())
		}
	})
	return func(key string) (func() error, error) {
		request := fmt.Sprintf("%016x%016x", rand.Uint64(), rand.Uint64())
		send := func(template []string) rueidis.RedisResult {
			words := make([]string, len(template))
			for index, word := range template {
				word = strings.ReplaceAll(word, "<key>", key)
				word = strings.ReplaceAll(word, "<thread>", strings.TrimPrefix(key, keyPrefix))
				words[index] = strings.ReplaceAll(word, "<request>", request)
			}
			return connections.call(words...)
		}
		// The script returns null if it grants the lock.
		if reply := send(recorded.Acquire); !rueidis.IsRedisNil(reply.Error()) {
			return nil, fmt.Errorf("the lock was not granted: %s", reply.String())
		}
		return func() error {
			if err := released(send(recorded.Release)); err != nil {
				return err
			}
			go func() {
				if err := released(send(recorded.Cleanup)); err != nil {
					cleanupError.Store(&err)
				}
			}()
			if err := cleanupError.Swap(nil); err != nil {
				return *err
			}
			return nil
		}, nil
	}, nil
}
