// Command redis-server replaces the real redis-server in the libraries' own tests. It serves an emptied Paxlock
// database.
package main

import (
	"bufio"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"strconv"
	"strings"
)

const databases = 16

func main() {
	settings := map[string]string{}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		name, value, _ := strings.Cut(lines.Text(), " ")
		settings[name] = value
	}
	port, err := strconv.Atoi(settings["port"])
	if err != nil {
		log.Fatal(err)
	}
	database := port % databases
	connect(database, "FLUSHDB").Close()
	if port != 0 {
		go serve(listen("tcp", fmt.Sprint("127.0.0.1:", port)), database)
	}
	socket := listen("unix", settings["unixsocket"])
	fmt.Println("Ready to accept connections")
	serve(socket, database)
}

func listen(network, address string) net.Listener {
	listener, err := net.Listen(network, address)
	if err != nil {
		log.Fatal(err)
	}
	return listener
}

func serve(listener net.Listener, database int) {
	for {
		client, err := listener.Accept()
		if err != nil {
			log.Fatal(err)
		}
		go func() {
			defer client.Close()
			server := connect(database)
			defer server.Close()
			go func() {
				io.Copy(server, client)
				server.Close()
			}()
			io.Copy(client, server)
		}()
	}
}

// connect opens a connection to the node, selects the database and runs the given commands.
func connect(database int, commands ...string) net.Conn {
	server, err := net.Dial("tcp", os.Getenv("PAXLOCK"))
	if err != nil {
		log.Fatal(err)
	}
	for _, command := range append([]string{fmt.Sprint("SELECT ", database)}, commands...) {
		fmt.Fprint(server, command, "\r\n")
		reply := make([]byte, len("+OK\r\n"))
		if _, err := io.ReadFull(server, reply); err != nil || string(reply) != "+OK\r\n" {
			log.Fatalf("%s: %q %v", command, reply, err)
		}
	}
	return server
}
