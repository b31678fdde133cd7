package main

import (
	"encoding/json"
	"fmt"
	"math/rand"
	"os"
	"strings"
	"sync"

	"github.com/redis/rueidis"
)

// recording is documented as Recording in ../redisson.ts.
type recording struct {
	Setup   [][]string
	Acquire []string
	Release [][]string
}

// All connections lead to one cluster, which needs the scripts only once.
var setup sync.Once

// replay returns a locker that sends Redisson's recorded commands, one at a time.
func replay(client rueidis.Client, path string) (locker, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var recorded recording
	if err := json.Unmarshal(text, &recorded); err != nil {
		return nil, err
	}
	setup.Do(func() {
		for _, words := range recorded.Setup {
			check(call(client, words...).Error())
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
			return call(client, words...)
		}
		// The script returns null if it grants the lock.
		if reply := send(recorded.Acquire); !rueidis.IsRedisNil(reply.Error()) {
			return nil, fmt.Errorf("the lock was not granted: %s", reply.String())
		}
		return func() error {
			for _, template := range recorded.Release {
				if err := released(send(template)); err != nil {
					return err
				}
			}
			return nil
		}, nil
	}, nil
}
