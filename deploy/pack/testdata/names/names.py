from os import environ
from sys import argv

from cloakroom import Cloakroom

print(Cloakroom(environ["ADDR"], environ["TOKEN"]).resolve([argv[1]], ["display_name"]).subjects[argv[1]]["display_name"])
