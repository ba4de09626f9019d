package audit

import (
	"bufio"
	"bytes"
	"compress/flate"
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"io"
	"slices"
	"time"
)

const chunkBytes = 1 << 10

// chunks holds the bytes of a block in pieces of at most chunkBytes. Unlike one slice, it grows without garbage.
type chunks [][]byte

// indexWriter collects the index of one section at a time. It holds that index once, and reuses the
// memory for the next.
type indexWriter struct {
	key      monthKey[Cipher] // only tells which entries share a key
	keyTimes map[keyID]time.Time
	entries  int
	hashes   [blockEntries * shortHash]byte // of the block being filled
	texts    []byte                         // likewise
	blocks   []chunks
	buckets  [maxBuckets]chunks
	postings int

	spare   chunks       // left by earlier sections
	scratch bytes.Buffer // the block that is being compressed or encrypted
	deflate *flate.Writer
	out     *bufio.Writer
}

func newIndexWriter(replaced []Replacement) *indexWriter {
	deflate, _ := flate.NewWriter(nil, flate.BestSpeed) // the level is valid
	w := &indexWriter{keyTimes: map[keyID]time.Time{}, deflate: deflate, out: bufio.NewWriterSize(nil, 64<<10)}
	replaceKeys(&w.key, replaced)
	return w
}

// reset begins another section.
func (w *indexWriter) reset() {
	for _, block := range w.blocks {
		w.spare = append(w.spare, block...)
	}
	for i, bucket := range w.buckets {
		w.spare = append(w.spare, bucket...)
		w.buckets[i] = bucket[:0]
	}
	clear(w.keyTimes)
	clear(w.hashes[:])
	w.blocks = w.blocks[:0]
	w.texts = w.texts[:0]
	w.entries = 0
	w.postings = 0
}

// extend appends data to block.
func (w *indexWriter) extend(block chunks, data []byte) chunks {
	for len(data) > 0 {
		if len(block) == 0 || len(block[len(block)-1]) == chunkBytes {
			block = append(block, w.emptyChunk())
		}
		last := &block[len(block)-1]
		n := min(len(data), chunkBytes-len(*last))
		*last = append(*last, data[:n]...)
		data = data[n:]
	}
	return block
}

func (w *indexWriter) emptyChunk() []byte {
	if len(w.spare) == 0 {
		return make([]byte, 0, chunkBytes)
	}
	chunk := w.spare[len(w.spare)-1]
	w.spare = w.spare[:len(w.spare)-1]
	return chunk[:0]
}

// add indexes the next entry: its audit tokens, its text without them, and the start of its hash.
func (w *indexWriter) add(covered []byte, head Head, at time.Time) {
	_, list, read := bytes.Cut(covered, []byte(peopleKey))
	if !read {
		_, list, _ = bytes.Cut(covered, []byte(subjectsKey))
	}
	var token EncryptedID
	if !read && concernsEverybody(covered, at, list != nil) {
		w.post(&token)
		w.texts = append(w.texts, covered...)
	} else if people, _, _ := bytes.Cut(list, []byte("]")); len(people) > 0 {
		for i := 0; i+quotedToken <= len(people); i += quotedToken + 1 {
			if _, err := base64.RawURLEncoding.Decode(token[:], people[i+1:i+quotedToken-1]); err == nil {
				w.post(&token)
			}
		}
		w.texts = append(w.texts, covered[:len(covered)-len(list)]...)
		w.keyTimes[w.key.idAt(at)] = at
	}
	w.texts = append(w.texts, '\n')
	copy(w.hashes[w.entries%blockEntries*shortHash:], head.Hash[:shortHash])
	w.entries++
	if w.entries%blockEntries == 0 {
		w.endBlock()
	}
}

// concernsEverybody reports whether a line without the people of a read can make the answer about any person
// incomplete.
func concernsEverybody(covered []byte, at time.Time, hasSubjects bool) bool {
	s := Search{Query: Query{History: !hasSubjects}, last: at}
	return s.matchUnnamed(covered) != nil || s.unnamed > 0 || !s.Unnamed.IsZero() || len(s.Gaps) > 0
}

// post records in the token's bucket that the current entry has the token.
func (w *indexWriter) post(t *EncryptedID) {
	posting := [postingBytes]byte{tokenPrefix: byte(w.entries >> 16), byte(w.entries >> 8), byte(w.entries)}
	copy(posting[:], t[:tokenPrefix])
	bucket := &w.buckets[bucketOf(t, maxBuckets)]
	*bucket = w.extend(*bucket, posting[:])
	w.postings++
}

func (w *indexWriter) endBlock() {
	w.scratch.Reset()
	w.scratch.Write(w.hashes[:])
	w.deflate.Reset(&w.scratch)
	_, _ = w.deflate.Write(w.texts) // a buffer does not fail
	_ = w.deflate.Close()
	w.blocks = append(w.blocks, w.extend(nil, w.scratch.Bytes()))
	w.texts = w.texts[:0]
}

// finish completes the summary, and returns the blocks in the order of the file.
func (w *indexWriter) finish(s *indexSummary) []chunks {
	if w.entries%blockEntries != 0 {
		w.endBlock()
	}
	s.Buckets = maxBuckets
	for s.Buckets > 1 && w.postings*postingBytes < s.Buckets*bucketBytes {
		s.Buckets /= 2
		for i, upper := range w.buckets[s.Buckets : 2*s.Buckets] {
			w.buckets[i] = append(w.buckets[i], upper...)
			w.buckets[s.Buckets+i] = upper[:0]
		}
	}
	for _, at := range w.keyTimes {
		s.KeyTimes = append(s.KeyTimes, at)
	}
	blocks := slices.Concat(w.blocks, w.buckets[:s.Buckets])
	end := 0
	for _, block := range blocks {
		for _, chunk := range block {
			end += len(chunk)
		}
		end += blockTagBytes
		s.Ends = binary.BigEndian.AppendUint32(s.Ends, uint32(end))
	}
	return blocks
}

// encode writes the content of the file with that name.
func (w *indexWriter) encode(file io.Writer, aead AEAD, name string, s indexSummary, yield func(bytes int)) error {
	blocks := w.finish(&s)
	summary, err := json.Marshal(s)
	if err != nil {
		return err
	}
	header := [indexHeader]byte{indexFormat}
	salt := header[1 : 1+saltBytes]
	rand.Read(salt)
	binary.BigEndian.PutUint32(header[1+saltBytes:], uint32(len(summary)+blockTagBytes))

	w.out.Reset(file) // Flush reports the first error of a Write
	w.out.Write(header[:])
	w.out.Write(w.encrypt(aead, blockNonce(salt, summaryBlock), chunks{summary}, name))
	for i, block := range blocks {
		n, _ := w.out.Write(w.encrypt(aead, blockNonce(salt, i), block, name))
		yield(n)
	}
	return w.out.Flush()
}

// encrypt returns the encrypted block, which is valid until the next call.
func (w *indexWriter) encrypt(aead AEAD, nonce []byte, block chunks, name string) []byte {
	w.scratch.Reset()
	for _, chunk := range block {
		w.scratch.Write(chunk)
	}
	w.scratch.Grow(blockTagBytes)
	plain := w.scratch.Bytes()
	return aead.Seal(plain[:0], nonce, plain, []byte(name))
}
