// The Go program of main.ts.
package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"strconv"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
	"paxlock"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func microseconds() int64 {
	var usage syscall.Rusage
	must(0, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return (usage.Utime.Nano() + usage.Stime.Nano()) / 1000
}

func cpuTime(pair func()) int64 {
	before := microseconds()
	for range must(strconv.Atoi(os.Args[3])) {
		pair()
	}
	return microseconds() - before
}

func main() {
	ctx := context.Background()
	client := redis.NewClient(must(redis.ParseURL(os.Args[1])))
	locks := must(paxlock.New(10*time.Second, os.Args[1]))
	sha := must(client.ScriptLoad(ctx, os.Args[2]).Result())
	plain := func() {
		value := rand.Text()
		must(client.Do(ctx, "SET", "go", value, "PX", 10000, "NX").Result())
		must(client.EvalSha(ctx, sha, []string{"go"}, value).Result())
	}
	own := func() { must(0, must(locks.Acquire(ctx, "go", 0)).Release()) }
	for range must(strconv.Atoi(os.Args[4])) {
		fmt.Println(cpuTime(plain), cpuTime(own))
	}
}
