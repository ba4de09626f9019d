package xlsx

import (
	"encoding/xml"
	"errors"
	"io"
)

// part reads the tokens of an XML file in the archive. It enforces the limits that encoding/xml lacks.
type part struct {
	decoder  *xml.Decoder
	text     *io.LimitedReader // what the decoder may read for one token
	depth    int
	elements int // how many more there may be
}

// open starts reading a part. It needs no closing, because the archive is in memory.
func (b *Book) open(name string) (*part, error) {
	file := b.files[name]
	if file == nil {
		return nil, ErrDamaged
	}
	unpacked, err := file.Open()
	if err != nil {
		return nil, ErrDamaged
	}
	text := &io.LimitedReader{R: unpacked, N: maxBytes}
	return &part{decoder: xml.NewDecoder(text), text: text, elements: maxBytes}, nil
}

// Token returns the next token, or io.EOF.
func (p *part) Token() (xml.Token, error) {
	p.text.N = maxText
	token, err := p.decoder.Token()
	attributes := 0
	switch t := token.(type) {
	case xml.StartElement:
		p.depth++
		p.elements--
		attributes = len(t.Attr)
	case xml.EndElement:
		p.depth--
	}
	switch {
	case p.text.N == 0:
		return nil, errLongText
	case p.depth > maxDepth:
		return nil, errDeep
	case p.elements < 0, attributes > maxAttributes:
		return nil, errSettings
	case err != nil && err != io.EOF:
		return nil, ErrDamaged
	}
	return token, err
}

// each visits the elements of a part. It reads to the end, where the checksum is verified.
func (p *part) each(visit func(xml.StartElement) error) error {
	for {
		token, err := p.Token()
		if start, ok := token.(xml.StartElement); ok {
			err = visit(start)
		}
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// decode reads a part with settings, such as the styles, as a whole.
func (b *Book) decode(name string, into any) error {
	p, err := b.open(name)
	if err != nil {
		return err
	}
	if b.files[name].UncompressedSize64 > maxSettingsBytes {
		return errSettings
	}
	p.elements = maxSettings
	err = xml.NewTokenDecoder(p).Decode(into)
	if errors.Is(err, ErrTooLarge) {
		return err
	}
	if err != nil {
		return ErrDamaged // err may quote the workbook
	}
	return p.each(func(xml.StartElement) error { return nil })
}
