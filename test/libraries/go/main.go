// Command clients uses locks like an application, with the same small interface for every library.
package main

import (
	"context"
	"flag"
	"time"
)

func main() {
	library := flag.String("library", "", "go-redis, redislock, redsync or rueidislock")
	mode := flag.String("mode", "one address", "or Redlock, Sentinel, cluster")
	folder := flag.String("contend", "", "workers take turns, and create a file in this folder, instead of a walk")
	isWorker := flag.Bool("worker", false, "follow the orders on standard input, instead of a walk")
	flag.Parse()
	place := Place{mode: *mode}
	for _, port := range flag.Args() {
		place.addresses = append(place.addresses, "127.0.0.1:"+port)
	}
	time.AfterFunc(5*time.Minute, func() { panic("it hangs") })
	ctx := context.Background()
	if *isWorker {
		work(ctx, *library, place)
		return
	}
	if *folder == "" {
		walk(ctx, *library, place)
		return
	}
	contention := &Contention{library: *library, place: place, folder: *folder}
	contention.run(ctx)
}
