package audit

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"os"
	"slices"
	"time"
)

// The index of one section is a file of blocks. Integers are big-endian.
//
//	bytes  what
//	1      format, 1
//	20     a random salt
//	4      the length of the summary
//	…      the summary: the JSON of [indexSummary]
//	…      blocks of entries: the first 16 bytes of 64 hashes, then the texts of those entries under DEFLATE,
//	       one on each line
//	…      buckets: for each audit token, its first 7 bytes, and the position of its entry within the section in 3 bytes
//
// The summary and each block are under XChaCha20-Poly1305. The nonce is the salt and the block's number, which is -1
// for the summary. The additional data is the file's name. The text of an entry ends where its list of people begins,
// and is empty if it names nobody. An entry that every search must see is whole, and listed under the zero token.
const (
	indexFormat   = 1
	saltBytes     = 20
	indexHeader   = 1 + saltBytes + 4
	summaryBlock  = -1
	blockTagBytes = 16

	blockEntries = 64
	shortHash    = 16

	// A bucket has at most about 1,300 tokens, so one lookup in 10¹³ finds the entry of somebody else.
	tokenPrefix  = 7
	postingBytes = tokenPrefix + 3
	maxBuckets   = 512
	bucketBytes  = 4 << 10 // small sections have fewer buckets, of about this size
)

var errIndex = errors.New("the index is damaged")

// indexSummary is what a search reads of every section.
type indexSummary struct {
	section
	Source   source
	KeyTimes []time.Time // the time of one entry for each key of audit tokens
	Buckets  int         // a power of two
	Ends     []byte      // where each block ends, in 4 bytes, counted from the end of the summary
}

// source ties an index to the bytes of its file, so that it is not used after the file was cut short, replaced or
// completed.
type source struct {
	End   int64
	AtEOF bool
	Tail  [80]byte // the bytes before End: the hash of a line, or the checksum of a compressed file
}

// sourceOf returns the [source] of a plain file up to the end of p, or that of a whole compressed file.
func sourceOf(f *os.File, v *logFile, p *section) (s source) {
	s.End = v.size
	if v.plain {
		s.End = p.End
	}
	s.AtEOF = s.End >= v.size
	_, _ = f.ReadAt(s.Tail[:], max(s.End-int64(len(s.Tail)), 0)) // a failure shows as a difference
	return s
}

func bucketOf(t *EncryptedID, buckets int) int {
	return int(binary.BigEndian.Uint16(t[tokenPrefix:])) % buckets
}

func blockNonce(salt []byte, block int) []byte {
	return binary.BigEndian.AppendUint32(slices.Clip(salt), uint32(block))
}

// indexReader reads the index of one section. It parses only what it has authenticated.
type indexReader struct {
	indexSummary
	file   io.ReaderAt
	aead   AEAD
	name   string
	header [indexHeader]byte
	start  int64  // offset of the first block
	first  uint64 // number of the first entry
}

func newIndexReader(file io.ReaderAt, aead AEAD, name string) (*indexReader, error) {
	r := &indexReader{file: file, aead: aead, name: name}
	_, err := file.ReadAt(r.header[:], 0)
	r.start = indexHeader + int64(binary.BigEndian.Uint32(r.header[1+saltBytes:]))
	if err != nil || r.header[0] != indexFormat || r.start > 2*maxLine {
		return nil, errIndex
	}
	summary, err := r.decrypt(summaryBlock, indexHeader, r.start)
	if err != nil || json.Unmarshal(summary, &r.indexSummary) != nil {
		return nil, errIndex
	}
	_, first, _ := splitLine(r.First)
	r.first = first.Seq
	return r, nil
}

func (r *indexReader) decrypt(number int, from, to int64) ([]byte, error) {
	b := make([]byte, to-from)
	if _, err := r.file.ReadAt(b, from); err != nil {
		return nil, err
	}
	return r.aead.Open(b[:0], blockNonce(r.header[1:1+saltBytes], number), b, []byte(r.name))
}

func (r *indexReader) block(number int) ([]byte, error) {
	from := r.start
	if number > 0 {
		from += int64(binary.BigEndian.Uint32(r.Ends[4*number-4:]))
	}
	return r.decrypt(number, from, r.start+int64(binary.BigEndian.Uint32(r.Ends[4*number:])))
}

// has reports whether the indexed [section] has the entry with that number and hash. It finds the entry by its
// position, so the section must not be [section.Irregular].
func (r *indexReader) has(head Head) (bool, error) {
	if r.First == nil || head.Seq < r.first || head.Seq > r.Last.Seq {
		return false, nil
	}
	at := int(head.Seq - r.first)
	block, err := r.block(at / blockEntries)
	return err == nil && bytes.HasPrefix(block[at%blockEntries*shortHash:], head.Hash[:shortHash]), err
}

// lookup calls visit for each entry of the indexed [section] that names the person with the audit token t. The index
// stores a line only up to its list of people, so visit gets that text with t appended. The zero token instead selects
// the entries that every search must see, which are stored whole.
//
// An entry's number follows from its position, so the section must not be [section.Irregular]. inflate comes from
// [flate.NewReader], and is reused for each block.
func (r *indexReader) lookup(t *EncryptedID, inflate io.Reader, visit func(covered []byte, seq uint64)) error {
	bucket, err := r.block(len(r.Ends)/4 - r.Buckets + bucketOf(t, r.Buckets))
	var quoted [quotedToken]byte
	t.quote(&quoted)
	var text bytes.Buffer
	var texts [][]byte
	for loaded := -1; err == nil && len(bucket) > 0; bucket = bucket[postingBytes:] {
		if [tokenPrefix]byte(bucket) != [tokenPrefix]byte(t[:]) {
			continue
		}
		at := int(binary.BigEndian.Uint32(bucket[tokenPrefix-1:]) & (1<<24 - 1))
		if at/blockEntries != loaded {
			loaded = at / blockEntries
			block, err := r.block(loaded)
			if err != nil {
				return err
			}
			text.Reset()
			_ = inflate.(flate.Resetter).Reset(bytes.NewReader(block[blockEntries*shortHash:]), nil) // never fails
			if _, err := text.ReadFrom(inflate); err != nil {
				return err
			}
			texts = bytes.Split(text.Bytes(), []byte("\n"))
		}
		covered := texts[at%blockEntries]
		if *t != (EncryptedID{}) {
			covered = slices.Concat(covered, quoted[:])
		}
		visit(covered, r.first+uint64(at))
	}
	return err
}
