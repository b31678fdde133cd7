package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	workers = 5
	contend = 20 * time.Second
	// contended is also the key of the other libraries in mixed-ports.ts.
	contended = "redlock:order:7"
	// turnLease is far more than a turn takes, also on a slow machine.
	turnLease = 10 * time.Second
)

// passing matches the transient errors, one line per server, that occur during a node failure or leader change.
var passing = regexp.MustCompile(`EOF|connection refused|connection reset|broken pipe|closed|timeout|deadline exceeded|` +
	`\b(CLUSTERDOWN|TRYAGAIN|LOADING|READONLY|MASTERDOWN|UNKNOWN) |lock already taken|already expired`)

// Contention runs workers that compete for one lock, each with its own connections.
type Contention struct {
	library string
	place   Place
	// folder has a file in it while a worker has the lock.
	folder string
	turns  atomic.Int64
	errors atomic.Int64
}

// leadersDie reports whether the test has begun to kill leaders. No error is acceptable before that.
func (contention *Contention) leadersDie() bool {
	_, err := os.Stat(filepath.Join(contention.folder, "leaders-die"))
	return err == nil
}

func (contention *Contention) run(ctx context.Context) {
	end := time.Now().Add(contend)
	var all sync.WaitGroup
	for range workers {
		all.Go(func() { contention.work(ctx, end) })
	}
	all.Wait()
	fmt.Printf("%d turns, %d errors that pass\n", contention.turns.Load(), contention.errors.Load())
}

func (contention *Contention) work(ctx context.Context, end time.Time) {
	var library *Library
	contention.untilDone(func() (err error) {
		library, err = open(contention.library, contention.place, Lease{length: turnLease})
		return err
	})
	defer library.close()
	for time.Now().Before(end) {
		lock, err := library.take(ctx, contended, true)
		if errors.Is(err, errTaken) {
			continue
		}
		if err != nil {
			contention.pass(err)
			continue
		}
		contention.turn(lock)
		contention.untilDone(func() error {
			err := lock.release(ctx)
			if contention.leadersDie() && errors.Is(err, errLost) {
				// A successful release is resent if its reply was lost.
				return nil
			}
			return err
		})
	}
}

// turn runs the critical section, and fails if another worker is inside it.
func (contention *Contention) turn(lock *Lock) {
	path := filepath.Join(contention.folder, "held")
	file, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		log.Fatal("two have the lock: ", err)
	}
	file.Close()
	work := time.Duration(rand.IntN(5)) * time.Millisecond
	if rand.IntN(50) == 0 {
		work = time.Second
	}
	select {
	case <-time.After(work):
	case <-lock.lost:
	}
	if err := os.Remove(path); err != nil {
		log.Fatal(err)
	}
	contention.turns.Add(1)
}

func (contention *Contention) untilDone(do func() error) {
	for {
		err := do()
		if err == nil {
			return
		}
		contention.pass(err)
	}
}

// pass waits after an expected error, and ends the program on any other error.
func (contention *Contention) pass(err error) {
	for _, line := range strings.Split(err.Error(), "\n") {
		if !contention.leadersDie() || !passing.MatchString(line) {
			log.Fatalf("%T: %v", err, err)
		}
	}
	contention.errors.Add(1)
	time.Sleep(pause)
}
