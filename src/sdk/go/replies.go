package paxlock

// element returns nil unless value is a list that has this index.
func element(value any, index int) any {
	if list, _ := value.([]any); index < len(list) {
		return list[index]
	}
	return nil
}

// field returns nil unless value is a list of names and values that has this name.
func field(value any, name string) any {
	for index := 0; element(value, index) != nil; index += 2 {
		if element(value, index) == name {
			return element(value, index+1)
		}
	}
	return nil
}
