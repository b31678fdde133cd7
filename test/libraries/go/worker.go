package main

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// work follows the orders of the recorder in test/corpus, whose README describes the protocol.
func work(ctx context.Context, name string, place Place) {
	libraries := map[int]*Library{}
	var held *Lock
	fmt.Println("=ready")
	for {
		var verb, key string
		var leaseMs int
		_, err := fmt.Scanln(&verb, &key, &leaseMs)
		if err != nil {
			return
		}
		switch verb {
		case "acquire":
			if libraries[leaseMs] == nil {
				lease := Lease{length: time.Duration(leaseMs) * time.Millisecond, abandoned: true}
				if leaseMs < 0 {
					lease = Lease{length: 6 * time.Second}
				}
				if libraries[leaseMs], err = open(name, place, lease); err != nil {
					panic(err)
				}
			}
			var lock *Lock
			if lock, err = libraries[leaseMs].take(ctx, key, false); err == nil {
				held = lock
			}
		case "renew":
			err = held.extend(ctx)
		default:
			err = held.release(ctx)
		}
		if err != nil && !errors.Is(err, errTaken) && !errors.Is(err, errLost) {
			panic(err)
		}
		fmt.Printf("=%t\n", err == nil)
	}
}
