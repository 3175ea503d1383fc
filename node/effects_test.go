package node

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/parlorchat/parlor/raftfsm"
	"github.com/parlorchat/parlor/storage/command"
)

// A follower is busy with the first entry while others are carried out. He is told of each, unless
// they are too much to keep or too old; and of the next one in any case.
func TestAFollowerOfEffectsFallsBehind(t *testing.T) {
	const lag = 3 * time.Second
	mb := make([]byte, 1<<20)
	entry := func(megabytes int) []command.Effect {
		effects := make([]command.Effect, megabytes)
		for i := range effects {
			effects[i].Args = command.Args{mb}
		}
		return effects
	}
	for _, story := range []struct {
		name      string
		megabytes []int // of the entries from the second on
		busy      time.Duration
		told      string // |: a round is over
	}{
		{"a little", []int{30, 30, 30}, lag, "1 2 3 4 | 5 |"},
		{"one large entry", []int{1, 500, 1}, 0, "1 2 3 4 | 5 |"},
		{"too much", []int{40, 40, 40, 1}, 0, "1 4:anything 5 | 6 |"},
		{"for too long", []int{1, 1}, lag + 1, "1 3:anything | 4 |"},
		{"for long, while nothing changes", []int{0, 0}, lag + 1, "1 2 3 | 4 |"},
		{"many", make([]int, 17), 0, "1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 | 17 18 | 19 |"},
	} {
		t.Run(story.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := &Node{effects: newEffects()}
				n.fsm = &raftfsm.FSM{}
				defer n.effects.close()
				var told []string
				done := make(chan struct{})
				n.Effects(lag, func(index uint64, effects []command.Effect) {
					<-done
					if told = append(told, fmt.Sprint(index)); effects == nil {
						told[len(told)-1] += ":anything"
					}
				}, func() { told = append(told, "|") })
				index := uint64(0)
				carryOut := func(megabytes int) {
					index++
					n.effects.tell(index, entry(megabytes))
					synctest.Wait()
				}
				carryOut(1)
				for _, megabytes := range story.megabytes {
					carryOut(megabytes)
				}
				time.Sleep(story.busy)
				close(done)
				synctest.Wait()
				carryOut(1)
				if got := strings.Join(told, " "); got != story.told {
					t.Errorf("he is told %s, want %s", got, story.told)
				}
			})
		})
	}
}
