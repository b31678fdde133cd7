package main

import (
	"crypto/sha1"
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

// changeScripts appends a comment to each script, because Paxlock recognises Redisson's scripts by their SHA-1.
func (r *recording) changeScripts() {
	shaOf := func(body string) string { return fmt.Sprintf("%x", sha1.Sum([]byte(body))) }
	for _, load := range r.Setup {
		original := shaOf(load[2])
		load[2] += " -- changed"
		for _, words := range append([][]string{r.Acquire}, r.Release...) {
			if words[1] == original {
				words[1] = shaOf(load[2])
			}
		}
	}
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
	if *inLua {
		recorded.changeScripts()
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
