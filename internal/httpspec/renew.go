package httpspec

// RenewHeader lists the fields of a person that are worth writing again, because that would extend their life by a tenth of
// the retention. Commas separate the names. A list that was cut ends with "*", and "-" is the empty list.
const RenewHeader = "Cloakroom-Renew"
