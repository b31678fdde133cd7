package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"
)

// walk runs each lock operation in turn, and prints a line for each step.
func walk(ctx context.Context, library string, place Place) {
	const name, lease, delay = "job", 10 * time.Second, time.Second
	first := mustOpen(library, place, Lease{length: lease})
	defer first.close()
	second := mustOpen(library, place, Lease{length: lease})
	defer second.close()

	lock, err := first.take(ctx, name, false)
	expect("takes a free lock", err, nil)
	_, err = second.take(ctx, name, false)
	expect("is refused while another has it", err, errTaken)

	began := time.Now()
	released := make(chan error)
	go func() {
		time.Sleep(delay)
		released <- lock.release(ctx)
	}()
	next, err := second.take(ctx, name, true)
	expect("waits, and gets it", err, nil)
	if time.Since(began) < delay {
		log.Fatal("has a lock that was not released yet")
	}
	expect("releases it", <-released, nil)
	expect("cannot release it twice", lock.release(ctx), errLost)

	time.Sleep(lease / 2)
	expect("extends it", next.extend(ctx), nil)
	time.Sleep(lease * 6 / 10)
	_, err = first.take(ctx, name, false)
	expect("is refused past the first lease", err, errTaken)

	expect("loses all connections", place.disconnect(ctx), nil)
	_, err = first.take(ctx, name, false)
	expect("connects again, and is refused", err, errTaken)
	expect("connects again, and releases it", next.release(ctx), nil)

	third := mustOpen(library, place, Lease{length: 2 * delay, abandoned: true})
	defer third.close()
	lock, err = third.take(ctx, name, true)
	expect("takes it for a short time", err, nil)
	next, err = first.take(ctx, name, true)
	expect("gets it when the lease has passed", err, nil)
	if lock.lost != nil {
		<-lock.lost
	}
	expect("has lost it", lock.release(ctx), errLost)
	expect("releases what another has lost", next.release(ctx), nil)
}

func mustOpen(library string, place Place, lease Lease) *Library {
	opened, err := open(library, place, lease)
	if err != nil {
		log.Fatal(err)
	}
	return opened
}

func expect(step string, got, wanted error) {
	if !errors.Is(got, wanted) {
		log.Fatalf("%s: %v instead of %v", step, got, wanted)
	}
	fmt.Println("ok:", step)
}
