"""Select boxes that show names, with one request for 1,000 people."""

from collections.abc import Iterator
from typing import Any

from django import forms


class _Choices(forms.models.ModelChoiceIterator):
    def __iter__(self) -> Iterator[Any]:
        if self.field.empty_label is not None:
            yield "", self.field.empty_label
        yield from map(self.choice, self.queryset.all())  # Django's iterator() would read one person at a time


class PersonChoiceField(forms.ModelChoiceField):
    """Chooses a row of a PersonModel."""

    iterator = _Choices

    def label_from_instance(self, obj: Any) -> str:
        return obj.get_display_name()


class PersonMultipleChoiceField(forms.ModelMultipleChoiceField, PersonChoiceField):
    """Chooses several rows of a PersonModel."""
