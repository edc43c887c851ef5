package before

type Embedded struct{ Kept int }

func (*Embedded) Removed() {}
