package main

import (
	"fmt"
	"slices"
	"strconv"
)

// imports are long pipelines, which a node treats as bulk: others pass them, and all who write there are answered in
// the middle of an entry. Each counter has one client, who reads it as soon as he is answered. He takes another
// one when he is not sure of its value any more.
type imports struct{ prefix string }

const importLength = 200

func (l *imports) name() string { return "import" }

func (l *imports) step(w *worker) {
	key, ok := w.mine.(string)
	if !ok {
		key = l.prefix + ":" + w.unique()
		w.mine = key
	}
	o := w.call(op{Key: key, Do: "import"}, slices.Repeat([][]string{{"INCR", key}}, importLength)...)
	if o.How != done || slices.ContainsFunc(o.Out, func(reply any) bool { _, counted := reply.(int64); return !counted }) {
		w.mine = nil
		return
	}
	if w.rng.IntN(2) == 0 {
		w.call(op{Key: key, Do: "get"}, []string{"GET", key})
		return
	}
	w.pin() // the node that has answered must have it without asking anybody
	w.call(op{Key: key, Do: "look"}, []string{"READONLY"}, []string{"GET", key}, []string{"READWRITE"})
}

func (l *imports) settle(w *worker) error {
	return readAll(w, func(key string) []string { return []string{"GET", key} })
}

func (l *imports) check(ops []op) (string, error) {
	counted := 0
	for key, of := range byKey(ops) {
		n, err := checkImports(key, of)
		if err != nil {
			return "", err
		}
		counted += n
	}
	return fmt.Sprintf("%d counted in pipelines", counted), nil
}

// checkImports judges the ops of one counter, which were called one after the other, and gives the highest value that was told.
func checkImports(key string, ops []op) (least int, err error) {
	most := 0
	for _, o := range ops {
		replies, adds := o.Out, 0
		o.Out = nil // it is long
		switch {
		case o.Do == "import" && o.How != done: // only its end is known to have been refused
			most += importLength
			continue
		case o.How != done:
			continue
		case o.Do == "import":
			adds = 1
		case o.Do == "look":
			replies = replies[1:2]
		}
		for _, reply := range replies {
			most += adds
			n, err := strconv.Atoi(text(reply))
			if err != nil && reply != nil { // an error
				continue
			}
			if n < least+adds || n > most {
				return 0, violation([]op{o}, "%s is %d, and had to be %d to %d", key, n, least+adds, most)
			}
			least = n
		}
	}
	return least, nil
}
