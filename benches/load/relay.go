package main

import (
	"net"
	"runtime"
	"syscall"
	"time"
)

const (
	packetsMax     = 1024
	packetBytesMax = 64 << 10
	sleepersMax    = 128
)

// relay passes each connection on to target, and delays its bytes as a network does.
func relay(address, target string, oneWay time.Duration) {
	// A goroutine keeps its processor while it sleeps in a system call.
	runtime.GOMAXPROCS(sleepersMax)
	listener := must(net.Listen("tcp", address))
	for {
		near := must(listener.Accept())
		far, err := net.Dial("tcp", target)
		if err != nil {
			near.Close()
			continue
		}
		go delay(near, far, oneWay)
		go delay(far, near, oneWay)
	}
}

type packet struct {
	bytes []byte
	due   time.Time
}

// delay reads on while earlier bytes wait, so it adds latency without limiting the rate.
func delay(from, to net.Conn, oneWay time.Duration) {
	packets := make(chan packet, packetsMax)
	defer close(packets)
	go func() {
		defer to.Close()
		for next := range packets {
			// time.Sleep rounds up to a millisecond.
			for left := time.Until(next.due); left > 0; left = time.Until(next.due) {
				length := syscall.NsecToTimespec(int64(left))
				_ = syscall.Nanosleep(&length, nil)
			}
			if _, err := to.Write(next.bytes); err != nil {
				from.Close()
			}
		}
	}()
	buffer := make([]byte, packetBytesMax)
	for {
		count, err := from.Read(buffer)
		if err != nil {
			return
		}
		packets <- packet{append([]byte(nil), buffer[:count]...), time.Now().Add(oneWay)}
	}
}
