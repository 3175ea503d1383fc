package main

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// news is a channel. Some publish, others listen, each at one node as long as his
// connection lasts. Messages may be lost; but who has missed one is disconnected before
// he hears a later one of the same publisher, and nobody stays connected for long without hearing
// one who is with the majority. In the end everybody hears everybody.
type news struct{ channel string }

// unheard is for how long a listener may hear nothing of such a publisher: a node takes up to
// 16 s to send him away.
const unheard = 22 * time.Second

func (n *news) name() string { return "news" }

// line is the connection of somebody who publishes or listens.
type line struct {
	client
	listens bool
	reads   bool // with each message that he publishes: the connection ends where there is no majority
	node    int
	name    string
	count   int // messages that were published on it
}

func (n *news) step(w *worker) {
	l, _ := w.mine.(*line)
	if l == nil {
		l = &line{listens: w.id%3 != 0}
		w.mine = l
	}
	if l.conn == nil {
		l.node, l.name, l.count = w.rng.IntN(len(w.nodes)), w.unique(), 0
		l.to, l.reads = w.nodes[l.node], w.rng.IntN(2) == 0
	}
	o := op{Client: w.id, Node: w.nodes[l.node].name, Key: l.name, Call: now()}
	var err error
	if l.listens {
		o.Do = "hear"
		o.Out, err = l.hear(n.channel, 100*time.Millisecond)
	} else {
		l.count++
		o.Do, o.In = "publish", l.name+":"+strconv.Itoa(l.count)
		commands := [][]string{{"PUBLISH", n.channel, o.In}}
		if l.reads {
			o.Do, commands = "publish-read", append(commands, []string{"GET", n.channel})
		}
		_, _, err = l.call(commands...)
	}
	if o.How, o.Return = done, now(); err != nil {
		o.How, o.Err = unknown, err.Error()
		l.close()
		time.Sleep(10 * time.Millisecond)
	}
	w.hist.add(o)
}

// hear gives the messages that come within some time, and sees that the node answers: one that
// stands still tells nothing. If there is no connection, it makes one and subscribes.
func (l *line) hear(channel string, within time.Duration) (heard []any, err error) {
	if l.conn == nil {
		_, _, err := l.call([]string{"SUBSCRIBE", channel})
		return nil, err
	}
	time.Sleep(within)
	_ = l.conn.SetDeadline(time.Now().Add(patience))
	if err := l.send([]string{"PING"}); err != nil {
		return nil, err
	}
	for {
		message, err := readReply(l.r)
		if err != nil {
			return heard, err
		}
		parts := texts(message) // "message", channel, message
		if len(parts) == 2 && parts[0] == "pong" {
			return heard, nil
		}
		if len(parts) != 3 {
			return heard, fmt.Errorf("no message: %v", message)
		}
		heard = append(heard, parts[2])
	}
}

// settle publishes at each node until it has been heard at all of them.
func (n *news) settle(w *worker) error {
	var hearers []*line
	for _, m := range w.nodes {
		l := &line{client: client{to: m}}
		defer l.close()
		hearers = append(hearers, l)
	}
	heard := map[string]bool{}
	for end := time.Now().Add(time.Minute); ; {
		for i, l := range hearers {
			out, err := l.hear(n.channel, 50*time.Millisecond)
			if err != nil { // what it has missed before
				l.close()
			}
			for _, message := range out {
				if strings.HasPrefix(text(message), "from ") { // some of the round may come late
					heard[fmt.Sprintf("%v at %s", message, w.nodes[i].name)] = true
				}
			}
		}
		if len(heard) == len(w.nodes)*len(w.nodes) {
			return nil
		}
		if time.Now().After(end) {
			return fmt.Errorf("not everybody hears everybody in a group that is whole: %v", heard)
		}
		for _, m := range w.nodes {
			c := client{to: m}
			_, _, _ = c.call([]string{"PUBLISH", n.channel, "from " + m.name})
			c.close()
		}
	}
}

func (n *news) check(ops []op) (string, error) {
	published, heard, ended := 0, 0, 0
	type pair struct{ listener, publisher string }
	last := map[pair]int{}
	before := map[pair]op{}
	for _, o := range ops { // those of a connection are in its order
		if o.Do != "hear" {
			published++
			continue
		}
		if o.How != done {
			ended++
		}
		for _, message := range o.Out {
			publisher, number, _ := strings.Cut(text(message), ":")
			k, err := strconv.Atoi(number)
			if err != nil {
				return "", violation([]op{o}, "nobody published %v", message)
			}
			p := pair{o.Key, publisher}
			if last[p] > 0 && k != last[p]+1 {
				return "", violation([]op{before[p], o}, "behind message %d of %s comes %d", last[p], publisher, k)
			}
			last[p], before[p] = k, o
			heard++
		}
	}
	if err := nobodyIsDeaf(ops); err != nil {
		return "", err
	}
	return fmt.Sprintf("%d published, %d heard, %d connections of listeners ended", published, heard, ended), nil
}

// nobodyIsDeaf checks that who stays connected hears those who publish and read meanwhile.
func nobodyIsDeaf(ops []op) error {
	type life struct{ first, last op }
	publishers := map[string]life{}
	for _, o := range ops {
		if o.Do == "publish-read" && o.How == done {
			p, known := publishers[o.Key]
			if !known {
				p.first = o
			}
			p.last = o
			publishers[o.Key] = p
		}
	}
	subscribed, heard := map[string]int64{}, map[[2]string]int64{}
	for _, o := range ops {
		if o.Do != "hear" || o.How != done {
			continue
		}
		if _, known := subscribed[o.Key]; !known {
			subscribed[o.Key] = o.Return
		}
		for _, message := range o.Out {
			publisher, _, _ := strings.Cut(text(message), ":")
			heard[[2]string{o.Key, publisher}] = o.Return
		}
		for name, p := range publishers {
			since := max(subscribed[o.Key], p.first.Return, heard[[2]string{o.Key, name}])
			if silence := time.Duration(min(o.Call, p.last.Call) - since); silence > unheard {
				return violation([]op{p.first, o, p.last}, "a listener at %s hears nothing of %s at %s for %s, and stays connected", o.Node, name, p.first.Node, silence.Round(time.Second))
			}
		}
	}
	return nil
}
