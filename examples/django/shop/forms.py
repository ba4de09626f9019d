from django import forms
from django.http import QueryDict
from django.utils.crypto import salted_hmac

from .models import Customer

LABELS = {"display_name": "Name", "email": "E-mail address"}
ERRORS = {"email": {"unique": "This address has an account."}}


class ProfileForm(forms.ModelForm):
    class Meta:
        model = Customer
        fields = Customer.cloakroom_fields
        labels = LABELS
        error_messages = ERRORS

    def version(self) -> str:
        """Return a hash of the stored values. Unlike the node's version, it also covers pending writes."""
        return salted_hmac("version", repr(self.initial), algorithm="sha256").hexdigest()


class SignUpForm(ProfileForm):
    password = forms.CharField(widget=forms.PasswordInput, strip=False)


def profile_form(customer: Customer, data: QueryDict | None = None) -> ProfileForm:
    """Return a form without the fields that are withheld, so that saving it keeps them."""
    form = forms.modelform_factory(Customer, ProfileForm, fields=list(customer.profile()))
    return form(data, instance=customer, label_suffix="")


def typed_form(data: QueryDict) -> ProfileForm:
    """Return a form that shows what was typed, and neither reads nor checks anything."""
    names = [name for name in Customer.cloakroom_fields if name in data]
    form = forms.modelform_factory(Customer, ProfileForm, fields=names)
    return form(initial=data.dict(), label_suffix="")
