// Runs the redsync recipe. See test/languages/driver.ts for the protocol.
package main

import (
	"bufio"
	"fmt"
	"os"
	"strings"
	"time"
)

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
