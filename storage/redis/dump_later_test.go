package redis_test

import (
	"encoding/hex"
	"testing"
)

// What DUMP of later servers gave, in hexadecimal.
const (
	// HSET h a 1 b two, HPEXPIREAT h 4000000000000 FIELDS 1 a
	hashOfRedis88      = "1900409452a3030000202000000006008161020101f400409452a3030000098162028374776f040001ff0e00824643fcfd7b2f59"
	largeHashOfRedis88 = "1800409452a3030000020001620374776f010161c0010e001f07023eaf98a74f"
	hashOfValkey91     = "16020161c00100409452a303000001620374776fffffffffffffffff50003a58ee00c67320b9"
	// … and HPEXPIREAT h 9000000000000000000 FIELDS 1 b
	lateHashOfValkey91 = "16020161c00100409452a303000001620374776f000084e2506ce67c50006618f4824fd884fd"

	// Two entries that ann of the group g has read, then XADD s IDMP shop order-7 * a 3
	streamOfRedis86 = "1a011000000000000000010000000000000001c333404011400000001400030100010101816102000102200a400c0004200909f4ff3f9452a3030000094017e005110201" +
		"0103201100ff0381000003a35294400002010100000301016781000003a35294400001020200000000000000010000000000000001621dd6afa201000001000003a352944000" +
		"0000000000000001621dd6afa2010000010103616e6e621dd6afa2010000621dd6afa20100000200000000000000010000000000000001000003a35294400000000000000000" +
		"0140644064010473686f7001076f726465722d3781000003a3529440000201000d00890d23cfa1b40656"
	// … and XNACK s g FAIL IDS 1 1-1
	streamOfRedis88 = "1b011000000000000000010000000000000001c333404011400000001400030100010101816102000102200a400c0004200909f4ff3f9452a3030000094017e005110201" +
		"0103201100ff0381000003a35294400002010100000301016781000003a35294400001020200000000000000010000000000000001000000000000000001000003a352944000" +
		"00000000000000010420d6afa2010000010103616e6e0420d6afa20100000420d6afa201000001000003a3529440000000000000000001010000000000000001000000000000" +
		"000140644064010473686f7001076f726465722d3781000003a3529440000201000e0017c2f87d793efa46"

	// ARSET a 0 x
	arrayOfRedis88 = "1c0100000301780e00ad568e0397628e9c"
)

func unhex(t testing.TB, s string) string {
	t.Helper()
	b, err := hex.DecodeString(s)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// An operator brings over the keys of a server that is newer than Redis 7.
func TestRestoreTakesWhatLaterServersGive(t *testing.T) {
	const (
		hash = `
			HMGET k a b => ["1" "two"]
			HPEXPIRETIME k FIELDS 2 a b => [4000000000000 -1]`
		entries = `
			XRANGE k - + => [["1-1" ["a" "1"]] ["4000000000000-1" ["a" "2"]] ["4000000000000-2" ["a" "3"]]]`
	)
	for name, c := range map[string]struct{ payload, then string }{
		"a hash of Redis":       {hashOfRedis88, hash},
		"a large hash of Redis": {largeHashOfRedis88, hash},
		"a hash of Valkey":      {hashOfValkey91, hash},
		"a field that expires later than one can here": {lateHashOfValkey91, `
			HPEXPIRETIME k FIELDS 2 a b => [4000000000000 70368744177663]`},
		"a stream that knows its producers": {streamOfRedis86, entries + `
			XPENDING k g => [2 "1-1" "4000000000000-1" [["ann" "2"]]]
			XREADGROUP GROUP g bob STREAMS k > => [["k" [["4000000000000-2" ["a" "3"]]]]]`},
		"an entry that was given back is claimed first": {streamOfRedis88, entries + `
			XPENDING k g => [2 "1-1" "4000000000000-1" [["" "1"] ["ann" "1"]]]
			XAUTOCLAIM k g bob 86400000 0 JUSTID => ["0-0" ["1-1"] []]
			XPENDING k g => [2 "1-1" "4000000000000-1" [["ann" "1"] ["bob" "1"]]]`},
	} {
		t.Run(name, func(t *testing.T) {
			o := newOurs()
			if got := show(o.do("RESTORE", "first", "0", unhex(t, c.payload))); got != "+OK" {
				t.Fatal(got)
			}
			if got := show(o.do("RESTORE", "k", "0", string(o.do("DUMP", "first").Str))); got != "+OK" {
				t.Fatalf("our own payload of it: %s", got)
			}
			play(t, o, c.then)
		})
	}
}

func TestRestoreNamesATypeThatThereIsNot(t *testing.T) {
	timed := unhex(t, largeHashOfRedis88)
	for payload, which := range map[string]string{
		unhex(t, arrayOfRedis88):            "28 (version 14)",
		sealedAs(80, timed[:len(timed)-10]): "24 (version 80)", // whatever Valkey will mean by that
	} {
		o := newOurs()
		o.do("SET", "k", "old")
		want := "-ERR Bad data format: there are no values of type " + which + " here, nothing was changed; copy the key with the commands of its type"
		if got := show(o.do("RESTORE", "k", "0", payload, "REPLACE")); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
		play(t, o, `GET k => "old"`)
	}
}
