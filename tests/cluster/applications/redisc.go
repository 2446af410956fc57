// An application on redisc, the cluster client for Redigo. applications.py describes its arguments.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"os"
	"strconv"
	"time"

	"github.com/gomodule/redigo/redis"
	"github.com/mna/redisc"
)

const keys = 100

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func expect(found any, expected string) {
	if fmt.Sprint(found) != expected {
		panic(fmt.Sprint("found ", found, ", expected ", expected))
	}
}

func connect(ports []string) *redisc.Cluster {
	options := []redis.DialOption{redis.DialConnectTimeout(time.Second), redis.DialReadTimeout(10 * time.Second)}
	if file := os.Getenv("APP_CA"); file != "" {
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(must(os.ReadFile(file)))
		options = append(options, redis.DialUseTLS(true), redis.DialTLSConfig(&tls.Config{RootCAs: roots}),
			redis.DialUsername(os.Getenv("APP_USER")), redis.DialPassword(os.Getenv("APP_PASSWORD")))
	}
	cluster := &redisc.Cluster{DialOptions: options}
	cluster.CreatePool = func(address string, options ...redis.DialOption) (*redis.Pool, error) {
		dial := func() (redis.Conn, error) { return redis.Dial("tcp", address, options...) }
		check := func(connection redis.Conn, idleSince time.Time) (err error) {
			if time.Since(idleSince) > time.Second {
				_, err = connection.Do("PING")
			}
			return err
		}
		return &redis.Pool{MaxIdle: 4, Dial: dial, TestOnBorrow: check}, nil
	}
	for _, port := range ports {
		cluster.StartupNodes = append(cluster.StartupNodes, "127.0.0.1:"+port)
	}
	return must(cluster, cluster.Refresh())
}

func key(number int) string { return fmt.Sprint(os.Args[2], ":", number) }

func features(cluster *redisc.Cluster) {
	script := redis.NewScript(1, "return redis.call('incr', KEYS[1])")
	for number := 0; number < keys; number++ {
		connection := cluster.Get()
		expect(must(connection.Do("INCR", key(number))), "1")
		connection.Send("MULTI")
		connection.Send("INCR", key(number))
		connection.Send("INCR", key(number))
		expect(must(connection.Do("EXEC")), "[2 3]")
		expect(must(script.Do(connection, key(number))), "4")
		connection.Close()
	}
}

func count(cluster *redisc.Cluster, pause time.Duration) {
	ended := make(chan []byte, 1)
	go func() { ended <- must(io.ReadAll(os.Stdin)) }()
	for number := 0; len(ended) == 0; number = (number + 1) % keys {
		began, outcome := time.Now(), "ok"
		connection := must(redisc.RetryConn(cluster.Get(), 16, 100*time.Millisecond))
		if _, err := connection.Do("INCR", key(number)); err != nil {
			outcome = err.Error()
		}
		connection.Close()
		fmt.Println(number, began.UnixMilli(), time.Now().UnixMilli(), outcome)
		time.Sleep(pause)
	}
}

func main() {
	if cluster := connect(os.Args[4:]); os.Args[1] == "features" {
		features(cluster)
	} else {
		count(cluster, time.Second/time.Duration(must(strconv.Atoi(os.Args[3]))))
	}
}
