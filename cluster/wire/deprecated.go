package wire

// Deprecated: Use [OfferKeys].
const Beckon = OfferKeys

// Deprecated: Use [Shutdown].
const Farewell = Shutdown

// Deprecated: Use [ExchangeAddresses].
const Meet = ExchangeAddresses

// Deprecated: Use [UnknownNode].
const Stranger = UnknownNode
