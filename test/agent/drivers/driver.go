// Runs rueidislock. See test/sdk/driver.ts for the protocol.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidislock"
)

func hold(locker rueidislock.Locker, job, key string, release <-chan struct{}) string {
	held, unlock, err := locker.WithContext(context.Background(), key)
	if err != nil {
		return err.Error()
	}
	defer unlock()
	fmt.Println(job, "granted")
	select {
	case <-release:
		return "released"
	case <-held.Done():
		return "lost"
	}
}

func main() {
	locker, err := rueidislock.NewLocker(rueidislock.LockerOption{
		ClientOption: rueidis.MustParseURL(os.Getenv("LOCK_URL")),
		// The request timeout of docs/go.md.
		TryNextAfter: time.Second,
	})
	if err != nil {
		log.Fatal(err)
	}
	releases := map[string]chan struct{}{}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		switch job := words[1]; words[0] {
		case "acquire":
			release := make(chan struct{})
			releases[job] = release
			go func() { fmt.Println(job, "ended", hold(locker, job, strings.Split(words[3], "/")[0], release)) }()
		case "release":
			close(releases[job])
		}
	}
}
