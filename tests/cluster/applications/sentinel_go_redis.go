// Increments a key at the primary, and prints its value. The arguments are the Sentinel ports.
package main

import (
	"fmt"
	"os"

	redis "gopkg.in/redis.v5"
)

func main() {
	options := redis.FailoverOptions{MasterName: "shop", Password: os.Getenv("APP_PASSWORD")}
	for _, port := range os.Args[1:] {
		options.SentinelAddrs = append(options.SentinelAddrs, "127.0.0.1:"+port)
	}
	runs, err := redis.NewFailoverClient(&options).Incr("runs").Result()
	if err != nil {
		panic(err)
	}
	fmt.Println(runs)
}
